// SPDX-License-Identifier: CC0-1.0
//! The service as real processes on loopback.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::{Duration, Instant};

const ANY: &str = "127.0.0.1:0";

fn command(seeds: &[&str], snapshot: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shared-map"));
    command.args([ANY, ANY]).args(seeds).stderr(Stdio::piped());
    command.env("FOCA_SECRET", "07".repeat(32));
    command.env("SHARED_MAP_SNAPSHOT", snapshot);
    command
}

fn new_path(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("shared-map-{name}"));
    let _ = fs::remove_file(&path);
    path
}

struct Service {
    process: Child,
    log: BufReader<ChildStderr>,
    gossip: String,
    http: String,
}

impl Service {
    /// Starts a process, and waits until it serves.
    fn start(seeds: &[&str], snapshot: &Path) -> Self {
        let mut process = command(seeds, snapshot).spawn().expect("it starts");
        let mut service = Self {
            log: BufReader::new(process.stderr.take().expect("a pipe")),
            process,
            gossip: String::new(),
            http: String::new(),
        };
        let mut lines = (&mut service.log).lines().map_while(Result::ok);
        let line = lines.find(|line| line.contains(" is serving "));
        let words: Vec<_> = line.as_ref().expect("it serves").rsplit(' ').collect();
        service.gossip = words[3].to_owned();
        service.http = words[0].split('/').nth(2).expect("a URL").to_owned();
        service
    }

    /// Returns the status and the body.
    fn request(&self, method: &str, path: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(&self.http).expect("it listens");
        let head = format!("{method} {path} HTTP/1.1\r\nContent-Length: {}", body.len());
        let request = format!("{head}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("it responds");
        let (head, body) = response.split_once("\r\n\r\n").expect("a response");
        format!("{} {body}", &head[9..12])
    }

    fn terminate(mut self) {
        let kill = format!("kill -TERM {}", self.process.id());
        let killed = Command::new("sh").args(["-c", &kill]).status();
        assert!(killed.is_ok_and(|status| status.success()));
        let mut log = String::new();
        self.log.read_to_string(&mut log).expect("a log");
        assert!(self.process.wait().is_ok_and(|it| it.success()), "{log}");
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[track_caller]
fn assert_fails(mut command: Command, text: &str) {
    let output = command.output().expect("it starts");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && log.contains(text),
        "{log}"
    );
    assert!(!log.contains("is serving"), "{log}");
}

#[test]
fn entries_survive_their_writer_and_a_full_restart() {
    let first = Service::start(&[], &new_path("first"));
    assert_eq!(first.request("PUT", "/keys/a%0Ab", "1"), "204 ");
    assert_eq!(first.request("PUT", "/keys/removed", "2"), "204 ");
    assert!(first.request("POST", "/keys/a", "").starts_with("400"));
    let too_long = first.request("PUT", "/keys/a", &"x".repeat(256 << 10));
    assert!(too_long.starts_with("413"), "{too_long}");

    let path = new_path("second");
    let second = Service::start(&[&first.gossip], &path);
    assert_eq!(second.request("GET", "/keys", ""), "200 a%0Ab\nremoved\n");
    first.terminate();
    assert_eq!(second.request("DELETE", "/keys/removed", ""), "204 ");
    second.terminate();

    let restarted = Service::start(&[], &path);
    assert_eq!(restarted.request("GET", "/keys/a%0Ab", ""), "200 1");
    assert_eq!(
        restarted.request("GET", "/keys/removed", ""),
        "404 no such key\n"
    );
}

#[test]
fn snapshot_is_saved_periodically() {
    let path = new_path("periodic");
    let service = Service::start(&[], &path);
    let (empty, start) = (fs::read(&path).unwrap(), Instant::now());
    service.request("PUT", "/keys/key", "value");
    while fs::read(&path).unwrap() == empty {
        assert!(start.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(100));
    }
    drop(service);
    let restarted = Service::start(&[], &path);
    assert_eq!(restarted.request("GET", "/keys/key", ""), "200 value");
}

#[test]
fn damaged_snapshot_is_an_error_and_is_kept() {
    let path = new_path("damaged");
    fs::write(&path, b"\x01damaged").unwrap();
    assert_fails(
        command(&[], &path),
        "shared-map-damaged: the data is damaged",
    );
    assert_eq!(fs::read(&path).unwrap(), b"\x01damaged");
    assert_fails(
        command(&[], &new_path("missing").join("file")),
        "cannot save",
    );
}

#[test]
fn member_that_is_no_seed_exits_if_no_seed_responds() {
    let silent = UdpSocket::bind(ANY).unwrap();
    let seed = silent.local_addr().unwrap().to_string();
    assert_fails(
        command(&[&seed], &new_path("alone")),
        "no peer with the map",
    );
}
