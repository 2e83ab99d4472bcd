//! Joining, failure detection and graceful leave in small clusters of agents.

use std::net::UdpSocket;
use std::time::Duration;

use crate::support::harness::{Agent, TIMEOUT, directory};

/// Longer than the graceful leave timeout.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(6);

#[test]
fn crash_and_graceful_leave_are_distinguished() {
    let directory = directory("cluster");
    let start = |name: &str, bind_addr: &str, seeds: &[&str]| {
        let seeds: Vec<&str> = seeds.iter().flat_map(|seed| ["-a", *seed]).collect();
        let extra_args = [&["--cluster", "three"], seeds.as_slice()].concat();
        Agent::start(&directory, name, bind_addr, &extra_args)
    };
    let a = start("a", "127.0.0.1:0", &[]);
    let a_addr = a.addr.to_string();
    let b = start("b", "127.0.0.1:0", &[&a_addr]);
    // One reachable seed is enough, and it may be a host name.
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let silent = silent.local_addr().expect("bound").to_string();
    let a_by_name = format!("localhost:{}", a.addr.port());
    let mut c = start("c", "127.0.0.1:0", &[&silent, &a_by_name]);
    let all = [a.addr, b.addr, c.addr];
    for agent in [&a, &b, &c] {
        agent.wait_for_file(&all);
    }

    c.kill();
    let c_addr = c.addr;
    for agent in [&a, &b] {
        agent.wait_for_line(&format!("member down {c_addr}"));
        agent.wait_for_file(&[a.addr, b.addr]);
        assert!(
            !agent.has_line(&format!("member left {c_addr}")),
            "{:?}",
            agent.log()
        );
    }

    let c = start("c", &c_addr.to_string(), &[&a_addr]);
    for agent in [&a, &b, &c] {
        agent.wait_for_file(&all);
    }

    b.signal("TERM");
    let b_addr = b.addr;
    for agent in [&a, &c] {
        agent.wait_for_line(&format!("member left {b_addr}"));
        agent.wait_for_file(&[a.addr, c.addr]);
    }
    // The member file keeps the peers that were known at the time of the leave.
    b.wait_for_file(&[a.addr, c.addr]);
    let (code, log) = b.wait_for_exit(LEAVE_TIMEOUT);
    assert_eq!(code, Some(0), "{log}");

    a.signal("TERM");
    c.wait_for_file(&[c_addr]);
    c.signal("TERM");
    for agent in [a, c] {
        let (code, log) = agent.wait_for_exit(TIMEOUT);
        assert_eq!(code, Some(0), "{log}");
        assert!(!log.contains(&format!("member down {b_addr}")), "{log}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn peers_use_the_advertised_address() {
    if !crate::support::namespace::is_isolated() {
        return;
    }
    let directory = directory("identity");
    let a = Agent::start(
        &directory,
        "a",
        "0.0.0.0:0",
        &[
            "-i",
            "127.0.0.1:0",
            "--cluster=identity",
            "--plaintext=send",
        ],
    );
    let a_addr = std::net::SocketAddr::from(([127, 0, 0, 1], a.addr.port()));
    let b = Agent::start(
        &directory,
        "b",
        "127.0.0.1:0",
        &["-a", &a_addr.to_string(), "--cluster", "identity"],
    );
    for agent in [&a, &b] {
        agent.wait_for_file(&[a_addr, b.addr]);
    }
}

#[test]
fn other_cluster_names_are_rejected_and_logged() {
    let directory = directory("names");
    let a = Agent::start(&directory, "a", "127.0.0.1:0", &["--cluster", "one"]);
    let seed = a.addr.to_string();
    let b = Agent::start(
        &directory,
        "b",
        "127.0.0.1:0",
        &["--cluster", "two", "-a", &seed],
    );
    a.wait_until(TIMEOUT, "the reason is logged", || {
        let log = a.log();
        log.iter()
            .any(|line| {
                line.contains("WARN")
                    && line.contains("of another cluster")
                    && line.contains(&format!("from {}", b.addr))
            })
            .then_some(())
    });
    a.wait_for_file(&[a.addr]);
    b.wait_for_file(&[b.addr]);
}

#[test]
fn restarted_member_returns_without_seeds() {
    let directory = directory("restart");
    // With a shorter suspicion timeout, a slow restart would be reported as a failure.
    let extra_args = ["--cluster", "restart", "--profile", "wan"];
    let mut a = Agent::start(&directory, "a", "127.0.0.1:0", &extra_args);
    let a_addr = a.addr.to_string();
    let more_with_seed = [extra_args.as_slice(), &["-a", &a_addr]].concat();
    let others =
        ["b", "c"].map(|name| Agent::start(&directory, name, "127.0.0.1:0", &more_with_seed));
    let all = [a.addr, others[0].addr, others[1].addr];
    for agent in others.iter().chain([&a]) {
        agent.wait_for_file(&all);
    }
    // The file also lists members whose tags are pending, and their restart is logged as a join.
    for agent in &others {
        agent.wait_for_line(&format!("member up {a_addr}"));
    }

    a.kill();
    // It has no seeds. Peers rediscover it by probing its previous generation.
    let a = Agent::start(&directory, "a", &a_addr, &extra_args);
    a.wait_for_file(&all);
    for agent in &others {
        agent.wait_for_line(&format!("member restarted {a_addr}"));
        assert!(
            !agent.has_line(&format!("member down {a_addr}")),
            "{:?}",
            agent.log()
        );
    }
}

#[test]
fn unresponsive_seeds_are_logged() {
    let directory = directory("unanswered");
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let seed = silent.local_addr().expect("bound").to_string();
    let a = Agent::start(
        &directory,
        "a",
        "127.0.0.1:0",
        &["--cluster", "unanswered", "-a", &seed],
    );
    a.wait_until(TIMEOUT, "the unresponsive seed is logged", || {
        let log = a.log();
        let line = log.iter().find(|line| line.contains("no answer for 1"))?;
        assert!(line.contains("WARN") && line.contains(&seed), "{line}");
        Some(())
    });
}
