//! An agent whose stderr accepts nothing.

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use crate::harness::{Agent, KillOnDrop, Lines, TIMEOUT, command, directory, signal, wait_until};

/// Spawns `command` with a full socket as its stderr, and returns the end that drains it.
fn spawn_stalled(mut command: Command) -> (KillOnDrop, UnixStream) {
    let (reader, mut writer) = UnixStream::pair().expect("a socket pair");
    writer.set_nonblocking(true).expect("a socket");
    let error = std::iter::repeat_with(|| writer.write(b"\n")).find_map(Result::err);
    assert_eq!(error.expect("it is full").kind(), ErrorKind::WouldBlock);
    writer.set_nonblocking(false).expect("a socket");
    let child = command.stderr(OwnedFd::from(writer)).spawn();
    (KillOnDrop(child.expect("the agent starts")), reader)
}

/// Starts an agent with a stalled stderr, and waits until it has joined `seed`.
fn join_stalled(seed: &Agent) -> (KillOnDrop, UnixStream) {
    let seed_addr = seed.addr.to_string();
    let stalled = spawn_stalled(command(&["run", "127.0.0.1:0", "-a", &seed_addr]));
    wait_until(TIMEOUT, "the agent joins", || {
        (seed.file().lines().count() == 2).then_some(())
    });
    stalled
}

#[test]
fn agent_joins_and_exits_while_stderr_is_stalled() {
    let seed = Agent::start(&directory("stalled-log"), "seed", "127.0.0.1:0", &[]);
    let (mut child, _unread) = join_stalled(&seed);
    signal(child.0.id(), "TERM");
    assert_eq!(child.wait().code(), Some(0));
    seed.wait_for_file(&[seed.addr]);
}

#[test]
fn lines_arrive_in_order_after_a_stall() {
    let seed = Agent::start(&directory("resumed-log"), "seed", "127.0.0.1:0", &[]);
    let (child, reader) = join_stalled(&seed);
    let log = Lines::new(reader);
    signal(child.0.id(), "TERM");
    let log = log.into_text();
    let lines = ["listening on", "SIGTERM: leaving", "sent a leave notice"];
    let positions = lines.map(|line| log.find(line).expect(line));
    assert!(positions.is_sorted(), "{log}");
}

#[test]
fn fatal_error_exits_while_stderr_is_stalled() {
    let tags = directory("stalled-error").join("tags");
    fs::write(&tags, "no tag").expect("a file");
    let tags = tags.to_str().expect("UTF-8");
    let (mut child, _unread) = spawn_stalled(command(&["run", "127.0.0.1:0", "--tags", tags]));
    assert_eq!(child.wait().code(), Some(9));
}
