//! The agent as a library, inside another program.

use std::env;
use std::process::Stdio;

use clap::Parser as _;
use foca_agent::{Cli, Command, log_to_stderr, run};

use crate::support::harness::{HANG_TIMEOUT, Process, launcher, reserved_addr, signal};

/// Marks the test's child process, and gives it the address to bind.
const BIND_ADDR: &str = "FOCA_TEST_BIND_ADDR";

/// The test runs itself again, because the logger and the signal handlers are global.
#[tokio::test]
async fn embedded_agent_logs_and_leaves_on_a_signal() {
    if let Ok(addr) = env::var(BIND_ADDR) {
        let Command::Run(options) = Cli::parse_from(["app", "run", &addr]).command else {
            panic!("another subcommand");
        };
        log_to_stderr();
        return run(&options).await.expect("a graceful leave");
    }

    let addr = reserved_addr();
    let program = env::current_exe().expect("a path");
    let mut child = launcher(program.to_str().expect("UTF-8"));
    child.arg("embedded_agent_logs_and_leaves_on_a_signal");
    let child = Process::spawn(child.env(BIND_ADDR, addr.to_string()).stdout(Stdio::null()));
    child.wait_for_text(&format!("listening on {addr}"));
    signal(child.id(), "TERM");
    let (code, log) = child.finish(HANG_TIMEOUT);
    assert_eq!(code, Some(0), "{log}");
    assert!(log.contains("SIGTERM: leaving the cluster"), "{log}");
}
