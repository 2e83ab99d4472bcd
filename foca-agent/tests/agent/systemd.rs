//! The `sd_notify` protocol and the systemd unit file.

use std::fs;
use std::io::ErrorKind;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::Command;
use std::time::Instant;

use crate::harness::{Agent, TIMEOUT, command, directory, has_tool, run_to_completion};

/// Waits for a notification that starts with `prefix`, and returns it.
fn wait_for_notification(socket: &UnixDatagram, prefix: &str) -> String {
    socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let mut others = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // Watchdog messages keep the read timeout from ever expiring.
        assert!(Instant::now() < deadline, "no {prefix}, only {others:?}");
        let mut bytes = [0; 1_024];
        let len = match socket.recv(&mut bytes) {
            Ok(len) => len,
            // Stopping and continuing the test process interrupts the read before its timeout.
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => panic!("no {prefix}, only {others:?}: {error}"),
        };
        let text = String::from_utf8_lossy(&bytes[..len]).into_owned();
        if text.starts_with(prefix) {
            return text;
        }
        others.push(text);
    }
}

#[test]
fn systemd_is_notified_of_each_state() {
    let directory = directory("systemd");
    let path = directory.join("notify");
    let path_socket = UnixDatagram::bind(&path).expect("a socket");
    let name = format!("foca-agent-test-{}", std::process::id());
    let abstract_addr = SocketAddr::from_abstract_name(&name).expect("short");
    let name_socket = UnixDatagram::bind_addr(&abstract_addr).expect("a socket");
    let start = |name: &str, socket: &str, extra_args: &[&str]| {
        let mut run = command(&["run", "127.0.0.1:0", "--profile", "local", "--name", name]);
        run.args(["--cluster", "systemd"]).args(extra_args);
        run.env("NOTIFY_SOCKET", socket);
        run.env("WATCHDOG_USEC", "300000");
        Agent::spawn(run, directory.join(name))
    };
    let a = start("a", path.to_str().expect("UTF-8"), &[]);
    assert_eq!(
        wait_for_notification(&path_socket, "READY=1"),
        "READY=1\nSTATUS=1 member"
    );
    wait_for_notification(&path_socket, "WATCHDOG=1");

    let mut b = start("b", &format!("@{name}"), &["-a", &a.addr.to_string()]);
    assert_eq!(
        wait_for_notification(&name_socket, "READY=1"),
        "READY=1\nSTATUS=2 members"
    );
    wait_for_notification(&path_socket, "STATUS=2 members");
    b.kill();
    wait_for_notification(&path_socket, "STATUS=1 member, 1 down: b");

    a.signal("HUP");
    let reloading = wait_for_notification(&path_socket, "RELOADING=1\nMONOTONIC_USEC=");
    assert!(
        reloading
            .rsplit('=')
            .next()
            .and_then(|digits| digits.parse().ok())
            > Some(1_u64)
    );
    assert_eq!(wait_for_notification(&path_socket, "READY=1"), "READY=1");
    a.signal("TERM");
    wait_for_notification(&path_socket, "STOPPING=1");
}

#[test]
fn unit_file_is_valid() {
    let unit = include_str!("../../foca-agent.service");
    if !has_tool("systemd-analyze", &["systemd-analyze", "--version"]) {
        return;
    }
    // `systemd-analyze` requires the unit's executables to exist.
    let installed = env!("CARGO_BIN_EXE_foca-agent");
    let unit = unit.replace("/usr/local/bin/foca-agent", installed);
    let path = directory("unit").join("foca-agent.service");
    fs::write(&path, unit).expect("a file");
    let mut verify = Command::new("systemd-analyze");
    verify.args(["verify", "--man=no"]).arg(&path);
    let output = run_to_completion(TIMEOUT, verify);
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && !report.contains("foca-agent.service"),
        "{report}"
    );
}
