//! `--pause-tolerance` with real processes.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use crate::support::harness::{Agent, TIMEOUT, command, directory, run_to_completion};
use crate::support::skip::has_icmp_errors;

/// The tolerance is far longer than the timeout of the test, so only ICMP can explain the `Down`.
#[test]
fn stopped_agent_stays_listed_until_it_is_killed() {
    let directory = directory("pause");
    let config = directory.join("agent.toml");
    let settings =
        "pause-tolerance = \"30m\"\nprobe-interval = \"200ms\"\ndatagram-size = \"1172\"\n";
    fs::write(&config, settings.replace("\"1172\"", "1172")).expect("a file");
    let config = config.to_str().expect("UTF-8");
    let check = command(&["run", "127.0.0.1:0", "--config", config, "--check"]);
    let report = String::from_utf8(run_to_completion(TIMEOUT, check).stdout).expect("UTF-8");
    assert!(report.contains(settings), "{report}");

    let seed = Agent::start(&directory, "seed", "127.0.0.1:0", &["--config", config]);
    let options = ["--config", config, "-a", &seed.addr.to_string()];
    let peer = Agent::start(&directory, "peer", "127.0.0.1:0", &options);
    let mut victim = Agent::start(&directory, "victim", "127.0.0.1:0", &options);
    for agent in [&seed, &peer] {
        agent.wait_for_file(&[seed.addr, peer.addr, victim.addr]);
    }
    victim.signal("STOP");
    // Fifteen probe intervals. Without a tolerance, four are enough to be declared down.
    sleep(Duration::from_secs(3));
    for agent in [&seed, &peer] {
        assert_eq!(agent.file().lines().count(), 3, "{:?}", agent.log());
    }

    if !has_icmp_errors() {
        return;
    }
    victim.kill();
    for agent in [&seed, &peer] {
        agent.wait_for_file(&[seed.addr, peer.addr]);
    }
}
