//! An agent whose stderr accepts nothing.

use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use crate::support::client::cli_output;
use crate::support::harness::{
    Agent, KillOnDrop, Lines, TIMEOUT, command, directory, signal, temporary_directory, wait_until,
};

/// Spawns `command` with a full socket as its stderr, and returns the end that drains it.
fn spawn_stalled(command: Command) -> (KillOnDrop, UnixStream) {
    spawn_full(command, false)
}

fn spawn_full(mut command: Command, is_nonblocking: bool) -> (KillOnDrop, UnixStream) {
    let (reader, mut writer) = UnixStream::pair().expect("a socket pair");
    writer.set_nonblocking(true).expect("a socket");
    let error = std::iter::repeat_with(|| writer.write(b"\n")).find_map(Result::err);
    assert_eq!(error.expect("it is full").kind(), ErrorKind::WouldBlock);
    writer.set_nonblocking(is_nonblocking).expect("a socket");
    let child = command.stderr(OwnedFd::from(writer)).spawn();
    (KillOnDrop(child.expect("the agent starts")), reader)
}

/// Starts an agent with a stalled stderr, and waits until it has joined `seed`.
fn join_stalled(seed: &Agent) -> (KillOnDrop, UnixStream) {
    let seed_addr = seed.addr.to_string();
    let stalled = spawn_stalled(command(&["run", "127.0.0.1:0", "-a", &seed_addr]));
    seed.wait_until(TIMEOUT, "the agent joins", || {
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

#[test]
fn no_line_is_lost_if_stderr_is_non_blocking() {
    let seed = Agent::start(&directory("non-blocking-log"), "seed", "127.0.0.1:0", &[]);
    let run = command(&["run", "127.0.0.1:0", "-a", &seed.addr.to_string()]);
    let (child, reader) = spawn_full(run, true);
    seed.wait_until(TIMEOUT, "the agent joins", || {
        (seed.file().lines().count() == 2).then_some(())
    });
    let log = Lines::new(reader);
    signal(child.0.id(), "TERM");
    let log = log.into_text();
    assert!(log.contains("listening on"), "{}", log.trim());
}

#[test]
fn failed_writes_are_counted() {
    let temporary = temporary_directory();
    let socket = temporary.path().join("agent.sock");
    let mut run = command(&["run", "127.0.0.1:0", "--control"]);
    run.arg(&socket);
    let (_child, reader) = spawn_stalled(run);
    drop(reader);
    wait_until(TIMEOUT, "the agent responds", || {
        (cli_output(&socket, "info").0 == 0).then_some(())
    });
    wait_until(TIMEOUT, "the lost lines are counted", || {
        let mut stream = UnixStream::connect(&socket).expect("it listens");
        write!(stream, "GET /metrics HTTP/1.0\r\n\r\n").expect("it reads");
        let mut metrics = String::new();
        stream.read_to_string(&mut metrics).expect("a response");
        let (_, count) = metrics.split_once("\nfoca_log_lines_dropped_total ")?;
        (!count.starts_with('0')).then_some(())
    });
}
