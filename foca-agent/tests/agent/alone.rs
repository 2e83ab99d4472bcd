//! Tests that need much CPU time within a deadline, and so run alone.
//!
//! Tests start in alphabetical order. These come first, so that they need not wait for others.

use std::fs;

use crate::support::client::{TestCluster, cli, cli_output, fault_lines};
use crate::support::harness::{HANG_TIMEOUT, TIMEOUT, command, directory, run_to_completion};
use crate::support::http::wait_for_faults;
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

/// Each line of the file costs a key derivation, and `reload` has a deadline.
#[test]
fn pem_secret_is_a_fault_until_it_is_rotated_out() {
    run_alone();
    let cluster = TestCluster::new("pem-fault");
    let path = directory("pem-fault-files").join("secret");
    let pem = "-----BEGIN PRIVATE KEY-----\nnot a real private key\n-----END PRIVATE KEY-----\n";
    let key = "1".repeat(64) + "\n";
    fs::write(&path, pem).expect("a file");
    let secret = ["--secret-file", path.to_str().expect("UTF-8")];
    let check = command(&[&["run", "127.0.0.1:0", "--check"], &secret[..]].concat());
    let check = run_to_completion(TIMEOUT, check);
    let log = String::from_utf8_lossy(&check.stderr);
    assert!(
        check.status.success() && log.contains("is a PEM header"),
        "{log}"
    );

    let (agent, socket) = cluster.start("a", &[secret, ["--http", "127.0.0.1:0"]].concat());
    let header = pem.lines().next().expect("a line");
    for step in [format!("{key}{header}"), key] {
        wait_for_faults(&agent, &["public_secret"]);
        assert!(fault_lines(&socket)[0].contains("Change the secret"));
        fs::write(&path, step).expect("a file");
        assert_eq!(cli(&socket, "reload").0, 0);
    }
    wait_for_faults(&agent, &[]);
}
