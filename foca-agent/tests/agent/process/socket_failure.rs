//! A gossip socket that fails permanently.

use crate::support::harness::{HANG_TIMEOUT, Process, launcher, reserved_addr};
use crate::support::probe::has_tool;

#[test]
fn failed_socket_is_reported_once_at_every_log_level() {
    if !has_tool("strace", &["strace", "true"]) {
        return;
    }
    for level in ["off", "info", "debug"] {
        // `-D` makes the agent the child, so that killing it also ends `strace`.
        let mut strace = launcher("strace");
        strace.args([
            "-D",
            "-o",
            "/dev/null",
            "-e",
            "inject=recvfrom:error=ENOTSOCK",
        ]);
        strace.arg(env!("CARGO_BIN_EXE_foca-agent"));
        strace.args(["run", &reserved_addr().to_string(), "--control=none"]);
        let (code, log) = Process::spawn(strace.env("RUST_LOG", level)).finish(HANG_TIMEOUT);
        assert_eq!(
            (code, log.matches("socket failed").count()),
            (Some(1), 1),
            "{log}"
        );
        assert!(
            log.contains("error: the socket failed: Socket operation on non-socket"),
            "{log}"
        );
    }
}
