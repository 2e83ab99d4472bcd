//! DNS resolution of seeds: late and changing records, and an unresponsive resolver.

use std::fs;
use std::net::UdpSocket;
use std::process::Stdio;
use std::time::Duration;

use crate::support::client::{TestCluster, cli_output};
use crate::support::harness::{Agent, KillOnDrop, Lines, TIMEOUT, directory, launcher, wait_until};
use crate::support::http::wait_for_faults;
use crate::support::namespace::{bind_mount, is_isolated, replace_etc, run};

#[test]
fn seed_name_can_appear_late_and_change() {
    if !is_isolated() {
        return;
    }
    let directory = directory("late-name");
    let hosts = directory.join("hosts");
    // At first the name has only an IPv6 address, which an IPv4 agent ignores.
    fs::write(&hosts, "::1 seed.test\n").expect("a file");
    bind_mount(&hosts, "/etc/hosts");
    let extra_args = ["--cluster", "late", "-a", "seed.test:8000"];
    let b = Agent::start(&directory, "b", "127.0.0.2:8000", &extra_args);
    b.wait_for_line("announcing to seed.test:8000");
    b.wait_until(TIMEOUT, "the failed lookup is logged", || {
        let log = b.log();
        let is_missed = |line: &String| line.contains("seed seed.test:8000 has no address");
        log.iter().any(is_missed).then_some(())
    });

    let a = Agent::start(&directory, "a", "127.0.0.3:8000", &["--cluster", "late"]);
    fs::write(&hosts, "::1 seed.test\n127.0.0.3 seed.test\n").expect("a file");
    for agent in [&a, &b] {
        agent.wait_for_file(&[a.addr, b.addr]);
    }

    // The seed changes its address while `b` has no peers.
    a.signal("TERM");
    b.wait_for_line("no other member is active");
    fs::write(&hosts, "127.0.0.4 seed.test\n").expect("a file");
    let a = Agent::start(&directory, "a", "127.0.0.4:8000", &["--cluster", "late"]);
    for agent in [&a, &b] {
        agent.wait_for_file(&[a.addr, b.addr]);
    }
}

#[test]
fn signal_stops_pid_1_during_a_lookup() {
    if !is_isolated() {
        return;
    }
    let directory = directory("silent-resolver");
    let configuration = directory.join("resolv.conf");
    fs::write(&configuration, "nameserver 127.0.0.1\n").expect("a file");
    bind_mount(&configuration, "/etc/resolv.conf");
    for (name, logged) in [("TERM", "SIGTERM"), ("INT", "SIGINT")] {
        // A name server that never responds.
        let server = UdpSocket::bind("127.0.0.1:53").expect("the port is free in this namespace");
        let result = server.set_read_timeout(Some(TIMEOUT));
        result.expect("a nonzero timeout");
        let child = launcher("unshare")
            .args([
                "--pid",
                "--fork",
                "--kill-child",
                env!("CARGO_BIN_EXE_foca-agent"),
            ])
            .args(["run", "127.0.0.1:0", "-a", "seed.test:8000"])
            .stderr(Stdio::piped())
            .spawn()
            .expect("the agent starts");
        let mut child = KillOnDrop(child);
        let log = Lines::new(child.0.stderr.take().expect("piped"));
        server.recv(&mut [0; 512]).expect("a DNS query");
        let pid = child.0.id();
        run(&format!(
            "kill -{name} $(cat /proc/{pid}/task/{pid}/children)"
        ));
        let status = wait_until(Duration::from_secs(4), "the process exits", || {
            child.0.try_wait().expect("a child")
        });
        assert_eq!(status.code(), Some(0), "{:?}", log.snapshot());
        let line = format!("{logged}: leaving the cluster");
        wait_until(TIMEOUT, "the signal is logged", || {
            let log = log.snapshot();
            log.iter()
                .any(|logged| logged.ends_with(&line))
                .then_some(())
        });
    }
}

#[test]
fn seeds_are_a_fault_only_while_no_configured_one_resolves() {
    if !is_isolated() {
        return;
    }
    let directory = directory("unresolved-files");
    let hosts = replace_etc(&directory, "hosts", "127.0.0.9 seed.test\n");
    replace_etc(&directory, "resolv.conf", "nameserver 127.0.0.1\n");
    let cluster = TestCluster::new("unresolved");
    let start = |seeds: &str| {
        let line = format!("--http 127.0.0.1:0 {seeds}");
        let arguments: Vec<_> = line.split_whitespace().collect();
        cluster.start_at("a", "127.0.0.1:8000", &arguments)
    };
    let missing = "seed gone.test:7946 has no address";
    for other in ["seed.test", "127.0.0.9", "127.0.0.1:8000"] {
        let (agent, _) = start(&format!("-a gone.test -a {other}"));
        agent.wait_for_text(missing);
        wait_for_faults(&agent, &[]);
    }

    let (agent, socket) = start("");
    assert_eq!(cli_output(&socket, "join gone.test").0, 1);
    agent.wait_for_text(missing);
    wait_for_faults(&agent, &[]);
    drop(agent);

    std::env::set_current_dir(&directory).expect("this process runs only this test");
    fs::write("state", r#"{"members":["127.0.0.8:7946"]}"#).expect("a file");
    let (agent, _) = start("-a gone.test -a late.test --state state");
    wait_for_faults(&agent, &["seed_unresolved"]);
    fs::write(&hosts, "127.0.0.9 late.test\n").expect("a file");
    wait_for_faults(&agent, &[]);
}
