//! Requests to the `--http` listener.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use crate::support::harness::{Agent, TIMEOUT};

/// Sends a `GET` request to the agent, and returns the response including its headers.
pub(crate) fn get(agent: &Agent, path: &str) -> String {
    send(agent, "GET", path)
}

pub(crate) fn send(agent: &Agent, method: &str, path: &str) -> String {
    let addr = agent.wait_until(TIMEOUT, "the agent logs its HTTP address", || {
        let log = agent.log();
        let (_, rest) = log.iter().find_map(|line| line.split_once("http://"))?;
        rest.strip_suffix('/').map(str::to_owned)
    });
    send_to(&addr, method, path)
}

/// Sends a `GET` request to `addr`, and returns the response including its headers.
#[cfg(target_os = "linux")]
pub(crate) fn get_at(addr: &str, path: &str) -> String {
    send_to(addr, "GET", path)
}

fn send_to(addr: &str, method: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(addr).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let request = format!("{method} {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

/// Waits until the agent's metrics list exactly these faults.
pub(crate) fn wait_for_faults(agent: &Agent, kinds: &[&str]) {
    agent.wait_until(TIMEOUT, &format!("the faults are {kinds:?}"), || {
        let metrics = get(agent, "/metrics");
        let found = metrics.lines().filter_map(|line| {
            let (_, kind) = line.split_once("_fault{kind=\"")?;
            kind.strip_suffix("\"} 1")
        });
        found.eq(kinds.iter().copied()).then_some(())
    });
}
