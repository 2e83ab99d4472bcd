//! The warning that the preset does not fit the network.

use std::time::Duration;

use foca_runtime::Config;

use crate::support::log::Log;
use crate::support::sim::Net;

const SECOND: Duration = Duration::from_secs(1);

/// Returns the warnings about round trips that two members log within `run`.
fn warnings(
    config: &Config,
    rtt_millis: u64,
    run: impl FnOnce(&Net, &mut dyn FnMut()),
) -> Vec<String> {
    let log = Log::begin();
    let net = Net::new();
    net.set_latency(Duration::from_millis(rtt_millis) / 2);
    let mut members = [0, 1]
        .map(|n| net.member_with(n, |node| node.config(config.clone()).seeds([Net::addr(0)])));
    run(&net, &mut || net.run(&mut members.each_mut(), SECOND));
    let text = log.text();
    let lines = text.lines().filter(|line| line.contains("round trips"));
    lines.map(str::to_owned).collect()
}

#[test]
fn long_round_trips_are_reported_once_a_minute_with_the_preset_to_use() {
    for (config, rtt, preset) in [
        (Config::fast(), 70, "lan"),
        (Config::fast(), 250, "lan"),
        (Config::fast(), 600, "wan"),
        (Config::lan(), 600, "wan"),
    ] {
        let lines = warnings(&config, rtt, |_, run| (0..55).for_each(|_| run()));
        assert_eq!(lines.len(), 2, "{rtt} ms: {lines:?}");
        for line in lines {
            assert!(line.contains(&format!("take {rtt} ms")), "{line}");
            assert!(line.contains(&format!("preset `{preset}`")), "{line}");
        }
    }
}

#[test]
fn loss_and_pauses_are_not_reported_as_distance() {
    for (config, rtt) in [(Config::fast(), 30), (Config::lan(), 250)] {
        let lines = warnings(&config, rtt, |net, run| {
            net.lose_every(7);
            for _ in 0..10 {
                (0..10).for_each(|_| run());
                net.socket(1, |socket| socket.is_held = true);
                run();
                net.release(1);
            }
        });
        assert_eq!(lines, [""; 0]);
    }
}
