//! Skips tests that cannot run on this machine.

use std::io::{self, Write as _};
use std::{env, thread};

/// Returns `is_present`. If it is false, reports the test as skipped, or in the gate panics.
pub fn require(what: &str, is_present: bool) -> bool {
    if !is_present {
        skip(what, env::var_os("FOCA_TEST_NO_SKIP").is_some());
    }
    is_present
}

fn skip(what: &str, is_required: bool) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("a test");
    assert!(!is_required, "{test} needs {what}");
    // Written directly, because the macros' output is captured.
    let _ = io::stderr().write_all(format!("skipped: {test} needs {what}\n").as_bytes());
}

#[test]
#[should_panic(expected = "needs a missing tool")]
fn missing_tool_fails_where_it_is_required() {
    skip("a missing tool", true);
}

/// Requires that the kernel reports ICMP port unreachable to an unconnected socket.
#[cfg(target_os = "linux")]
pub fn has_icmp_errors() -> bool {
    use std::net::UdpSocket;
    use std::time::Duration;

    use nix::sys::socket::{setsockopt, sockopt};

    // A connected socket refuses other senders like a closed port, and keeps the port taken.
    let [sender, refusing] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a port"));
    let closed = refusing.local_addr().expect("a bound socket");
    refusing.connect(closed).expect("its own address");

    // The error of one datagram fails a later send.
    let is_refused = |_| {
        thread::sleep(Duration::from_millis(10));
        let sent = sender.send_to(b"?", closed);
        sent.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    };
    let is_enabled = setsockopt(&sender, sockopt::Ipv4RecvErr, &true).is_ok();
    require(
        "ICMP errors (`IP_RECVERR`)",
        is_enabled && (0..200).any(is_refused),
    )
}
