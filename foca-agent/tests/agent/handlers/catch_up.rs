//! The events that an agent catches up on all at once.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Stdio;

use foca_runtime_tokio::limits::EVENTS_MAX;

use crate::support::client::{TestCluster, cli};
use crate::support::harness::{Agent, HANG_TIMEOUT, Process, command};

/// Sends the event `deploy NUMBER`, once the agent's queue has room for it.
fn deploy(agent: &Agent, socket: &Path, number: usize) {
    let body = format!(r#"{{"name":"deploy","payload":"{number}"}}"#);
    let head = format!("POST /v1/event HTTP/1.0\r\nContent-Length: {}", body.len());
    agent.wait_until(HANG_TIMEOUT, "the event is accepted", || {
        let mut stream = UnixStream::connect(socket).expect("it listens");
        write!(stream, "{head}\r\n\r\n{body}").expect("it reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        response.starts_with("HTTP/1.0 2").then_some(())
    });
}

/// Returns the numbers that end these lines.
fn numbers(lines: &[impl AsRef<str>]) -> Vec<usize> {
    let number = |line: &str| line.rsplit(' ').next()?.parse().ok();
    lines.iter().filter_map(|it| number(it.as_ref())).collect()
}

/// Waits until `read` returns `count` numbers. The timeout applies to each of them.
fn wait_for_numbers(process: &Process, count: usize, read: impl Fn() -> Vec<usize>) -> Vec<usize> {
    let mut seen = read();
    while seen.len() < count {
        let what = format!("event {} of {count}", seen.len() + 1);
        seen = process.wait_until(HANG_TIMEOUT, &what, || {
            Some(read()).filter(|now| now.len() > seen.len())
        });
    }
    seen
}

#[test]
fn busy_handler_and_log_get_all_events_of_a_pause() {
    let cluster = TestCluster::new("catch-up");
    let [out, gate] = ["out", "gate"].map(|name| cluster.directory.join(name));
    let handler = format!(
        "user:deploy=read -r n; echo $n >>{out:?}; until [ -e {gate:?} ]; do sleep 0.1; done"
    );
    let (sender, socket) = cluster.start("sender", &["--plaintext=send"]);
    let options = ["--plaintext=send", "-a", &sender.addr.to_string()];
    let (_witness, witness_socket) = cluster.start("witness", &options);
    let options = [&options[..], &["--handler", &handler]].concat();
    let (paused, paused_socket) = cluster.start("paused", &options);
    assert_eq!(cli(&paused_socket, "wait 3 --timeout 20s").0, 0);

    // The first event keeps the handler busy.
    deploy(&sender, &socket, 0);
    paused.wait_until(HANG_TIMEOUT, "the handler runs", || out.metadata().ok());
    paused.signal("STOP");
    (1..=EVENTS_MAX).for_each(|number| deploy(&sender, &socket, number));
    sender.wait_until(HANG_TIMEOUT, "the last event has spread", || {
        let (_, log) = cli(&witness_socket, "log --type=user");
        log.contains(&format!("deploy {EVENTS_MAX}\n"))
            .then_some(())
    });
    paused.signal("CONT");

    let mut follow = command(&["log", "-f", "--type=user"]);
    follow.env("FOCA_AGENT", &paused_socket);
    let mut child = follow.stdout(Stdio::piped()).spawn().expect("it starts");
    let stdout = child.stdout.take().expect("piped");
    let follower = Process::new(child, stdout);
    let wait_for_log = |count| wait_for_numbers(&follower, count, || numbers(&follower.log()));
    wait_for_log(1 + EVENTS_MAX);

    let last = EVENTS_MAX + 5;
    (EVENTS_MAX + 1..=last).for_each(|number| deploy(&sender, &socket, number));
    let mut logged = wait_for_log(1 + last);
    fs::write(&gate, "").expect("a file");
    let handled = wait_for_numbers(&paused, 1 + last, || {
        let log = paused.log().join("\n");
        assert!(!log.contains("dropping events"), "{log}");
        let text = fs::read_to_string(&out).expect("the handler's file");
        numbers(&Vec::from_iter(text.lines()))
    });

    assert_eq!(handled, logged);
    // A busy machine can delay an event for longer than the agent waits in order to sort them.
    logged.sort_unstable();
    assert_eq!(logged, Vec::from_iter(0..=last));
}
