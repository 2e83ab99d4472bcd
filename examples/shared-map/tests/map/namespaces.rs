// SPDX-License-Identifier: CC0-1.0
//! The service with mounts and host names of its own.

use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs, thread};

use crate::service::{Service, assert_fails, command, new_path};

/// Returns whether `probe` succeeds. If not, reports the test as skipped, or in the gate panics.
fn has(what: &str, probe: &mut Command) -> bool {
    if probe.output().is_ok_and(|output| output.status.success()) {
        return true;
    }

    assert!(env::var_os("FOCA_TEST_NO_SKIP").is_none(), "needs {what}");
    let thread = thread::current();
    let name = thread.name().expect("a test");
    // Written directly, because the test runner hides what `eprintln!` prints.
    let _ = writeln!(io::stderr(), "skipped: {name} needs {what}");
    false
}

/// Runs the calling test again in new network and mount namespaces, and returns `true` there.
fn is_isolated() -> bool {
    if env::var_os("IN_NAMESPACES").is_some() {
        sh("ip link set lo up");
        return true;
    }

    let thread = thread::current();
    let name = thread.name().expect("a test");
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--net", "--mount"]).env("IN_NAMESPACES", "1");
        command
    };
    if !has("root, `unshare` and `ip`", unshare().args(["ip", "link"])) {
        return false;
    }

    let mut test = unshare();
    test.arg(env::current_exe().expect("a path"));
    test.args(["--exact", name]);
    let output = test.output().expect("it starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
    false
}

fn sh(line: &str) {
    let status = Command::new("sh").args(["-c", line]).status();
    assert!(status.is_ok_and(|status| status.success()), "{line}");
}

/// Returns a command that runs the service through `wrapper`, a program with its arguments.
fn wrapped(wrapper: &str, snapshot: &Path) -> Command {
    let service = command(&[], snapshot);
    let mut command = Command::new("env");
    command.args(wrapper.split(' '));
    command.arg(service.get_program()).args(service.get_args());
    command.env("SHARED_MAP_SNAPSHOT", snapshot);
    command.stderr(Stdio::piped());
    command
}

#[test]
fn lock_file_of_another_user_is_used_or_named() {
    if !is_isolated() {
        return;
    }
    let path = new_path("owner");
    let lock = path.with_file_name(".shared-map-owner.lock");
    let unprivileged = "setpriv --bounding-set=-dac_override,-dac_read_search";
    Service::start(&[], &path).terminate();

    sh(&format!("chown 54321:54321 {lock:?} && chmod 644 {lock:?}"));
    let service = Service::spawn(&mut wrapped(unprivileged, &path)).serving();
    assert_fails(command(&[], &path), "another process uses it");
    service.terminate();

    sh(&format!("chmod 600 {lock:?}"));
    assert_fails(wrapped(unprivileged, &path), ".shared-map-owner.lock");
}

#[test]
fn directory_that_cannot_be_synced_is_tolerated_unlike_a_disk_error() {
    if !has("strace", Command::new("strace").arg("true")) || !is_isolated() {
        return;
    }
    let path = new_path("unsynced");
    let directory = path.parent().unwrap().canonicalize().unwrap();
    env::set_current_dir(directory).unwrap();
    let failing = |error| {
        let strace = "strace -D -f -o /dev/null -P . -e trace=fsync";
        wrapped(&format!("{strace} -e inject=fsync:error={error}"), &path)
    };

    for error in ["EINVAL", "ENOSYS"] {
        let service = Service::spawn(&mut failing(error)).serving();
        service.request("PUT", "/keys/key", error);
        service.terminate();
    }
    assert_fails(failing("EIO"), "cannot save");
    let restarted = Service::start(&[], &path);
    assert_eq!(restarted.request("GET", "/keys/key", ""), "200 ENOSYS");
}

#[test]
fn mounted_file_and_read_only_directory_stop_the_start() {
    if !is_isolated() {
        return;
    }
    let path = new_path("mounted");
    let directory = path.parent().unwrap();
    Service::start(&[], &path).terminate();

    sh(&format!("mount --bind {path:?} {path:?}"));
    assert_fails(command(&[], &path), "cannot save");
    sh(&format!("umount {path:?}"));

    sh(&format!("mount --bind -o ro {directory:?} {directory:?}"));
    assert_fails(command(&[], &path), "cannot save");
}

#[test]
fn failed_save_frees_the_disk_and_keeps_the_previous_snapshot() {
    if !is_isolated() {
        return;
    }
    let path = new_path("full");
    let directory = path.parent().unwrap();
    sh(&format!("mount -t tmpfs -o size=192k none {directory:?}"));
    let service = Service::start(&[], &path);
    let previous = fs::read(&path).unwrap();

    service.request("PUT", "/keys/large", &"x".repeat(250_000));
    service.terminate_with(1);
    assert_eq!(fs::read(&path).unwrap(), previous);
    fs::write(directory.join("other"), [0; 100_000]).unwrap();
}

#[test]
fn member_in_its_seed_name_waits_for_a_peer_and_others_exit() {
    if !is_isolated() {
        return;
    }
    let hosts = new_path("hosts");
    fs::write(&hosts, "127.0.0.1 map.test\n127.0.0.2 map.test\n").unwrap();
    sh(&format!("mount --bind {hosts:?} /etc/hosts"));
    let start = |ip| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_shared-map"));
        command.args([&format!("{ip}:7946"), &format!("{ip}:8000"), "map.test"]);
        Service::spawn(command.stderr(Stdio::piped()))
    };

    let mut first = start("127.0.0.1");
    let unlisted = command(&["map.test:7000"], &new_path("unlisted"));
    assert_fails(unlisted, "no peer with the map");
    first.logged("until a peer appears");
    first.http = "127.0.0.1:8000".into();
    assert!(first.request("GET", "/keys", "").starts_with("503"));

    let _second = start("127.0.0.2").serving();
    assert_eq!(first.serving().request("GET", "/keys", ""), "200 ");
}
