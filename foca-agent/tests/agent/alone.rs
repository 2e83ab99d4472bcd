//! Tests that need much CPU time within a deadline, and so run alone.
//!
//! Tests start in alphabetical order. These come first, so that they need not wait for others.

use crate::support::client::{TestCluster, cli_output};
use crate::support::harness::{HANG_TIMEOUT, command, run_to_completion};
use crate::support::machine::run_alone;

#[test]
fn fifty_members_respond_within_the_timeout() {
    run_alone();
    let cluster = TestCluster::new("fifty");
    let (first, first_socket) = cluster.start("m1", &[]);
    let seed = first.addr.to_string();
    let start = |n| cluster.start(&format!("m{n}"), &["-a", &seed]);
    let _others: Vec<_> = std::thread::scope(|scope| {
        let starting: Vec<_> = (2..=50).map(|n| scope.spawn(move || start(n))).collect();
        let others = starting
            .into_iter()
            .map(|thread| thread.join().expect("no panic"));
        others.collect()
    });
    let mut wait = command(&["wait", "50", "--timeout=120s"]);
    wait.env("FOCA_AGENT", &first_socket);
    let joined = run_to_completion(HANG_TIMEOUT, wait);
    assert!(joined.status.success(), "{joined:?}");

    // The command fails unless every member responds within the timeout.
    let (code, responses, error) = cli_output(&first_socket, "query _status --timeout 15s --json");
    assert_eq!(code, 0, "{error}{responses}");
    assert_eq!(responses.lines().count(), 50, "{responses}");
}
