//! Failure detection and graceful leave when sends fail with routing errors.

use std::time::Duration;

use crate::support::harness::{Agent, directory};
use crate::support::namespace::{is_isolated, run};

const LEAVE_TIMEOUT: Duration = Duration::from_secs(6);

/// Starts two joined agents on separate IP addresses, so that each route can be removed.
fn pair(test: &str) -> (Agent, Agent) {
    let directory = directory(test);
    let a = Agent::start(&directory, "a", "127.0.0.1:8000", &["--cluster", test]);
    let extra_args = ["--cluster", test, "-a", "127.0.0.1:8000"];
    let b = Agent::start(&directory, "b", "127.0.0.2:8000", &extra_args);
    for agent in [&a, &b] {
        agent.wait_for_file(&[a.addr, b.addr]);
    }
    (a, b)
}

#[test]
fn killed_member_without_route_is_down() {
    if !is_isolated() {
        return;
    }
    let (a, mut b) = pair("unreachable");
    run("ip route add unreachable 127.0.0.2 table local");
    b.kill();
    a.wait_for_line("member down 127.0.0.2:8000");
    a.wait_for_line("no other member is active");
    a.wait_for_file(&[a.addr]);
    let warnings = a.log().into_iter().filter(|line| {
        line.contains("WARN")
            && line.contains("could not be sent")
            && line.contains("No route to host")
    });
    assert_eq!(warnings.count(), 1, "{:?}", a.log());
}

#[test]
fn isolated_agent_reports_an_unsent_leave_notice() {
    if !is_isolated() {
        return;
    }
    let (a, b) = pair("cut-off");
    // Make every send fail.
    run("ip route add prohibit 127.0.0.1 table local; ip route add prohibit 127.0.0.2 table local");
    a.signal("TERM");
    let (code, log) = a.wait_for_exit(LEAVE_TIMEOUT);
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains("no leave notice was sent"), "{log}");
    assert!(!log.contains("left the cluster"), "{log}");
    b.wait_for_line("no other member is active");
    b.wait_for_file(&[b.addr]);
}
