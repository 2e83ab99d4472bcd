// SPDX-License-Identifier: CC0-1.0
//! Servers that share one seed name, in namespaces with their own host names.
#![cfg(target_os = "linux")]

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs, io, thread};

use foca_grpc_example::{client, cluster};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::Child;
use tokio::time::timeout;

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
    let probe = unshare().args(["ip", "link"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        let reason = "needs root, `unshare` and `ip`";
        assert!(env::var_os("FOCA_TEST_NO_SKIP").is_none(), "{reason}");
        // Written directly, because the test runner hides what `eprintln!` prints.
        let _ = writeln!(io::stderr(), "skipped: {name} {reason}");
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

fn start(bind: &str, stdout: Stdio) -> Child {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_kv"));
    command.args(["server", bind, "kv.test"]).kill_on_drop(true);
    command.stdout(stdout).stderr(Stdio::piped());
    command.spawn().expect("a process")
}

async fn first_line(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let mut lines = BufReader::new(pipe.expect("a pipe")).lines();
    let line = timeout(Duration::from_secs(60), lines.next_line()).await;
    line.expect("in time").expect("text").expect("a line")
}

#[tokio::test]
async fn first_server_waits_for_a_second_and_survives_a_closed_log_pipe() {
    if !is_isolated() {
        return;
    }
    let hosts = concat!(env!("CARGO_TARGET_TMPDIR"), "/hosts");
    fs::write(hosts, "127.0.0.1 kv.test\n127.0.0.2 kv.test\n").expect("a file");
    sh(&format!("mount --bind {hosts:?} /etc/hosts"));

    let (_, closed) = io::pipe().expect("a pipe");
    let mut first = start("127.0.0.1:7946", closed.into());
    let line = first_line(first.stderr.take()).await;
    assert!(line.ends_with("waiting for another server"), "{line}");

    let mut second = start("127.0.0.2:7946", Stdio::piped());
    assert!(first_line(second.stdout.take()).await.contains("serving"));

    // A bucket has a primary only once both servers have responded.
    let node = cluster::start("127.0.0.1:0", &["kv.test".into()], None).await;
    let node = node.expect("a member");
    let reply = client::execute(&node, &client::discover(&node), "key", None).await;
    reply.expect("a read");
    assert_eq!(first.try_wait().expect("a status"), None);
}
