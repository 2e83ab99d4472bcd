//! `foca-agent wait` with pending members, and with an agent that starts late or restarts.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::support::client::{TestCluster, cli};
use crate::support::harness::{
    KillOnDrop, Lines, TIMEOUT, command, temporary_directory, wait_until,
};

/// A short path for a control socket, which is removed on drop.
struct Socket {
    path: PathBuf,
    _directory: tempfile::TempDir,
}

impl Socket {
    fn new() -> Self {
        let directory = temporary_directory();
        Self {
            path: directory.path().join("agent.sock"),
            _directory: directory,
        }
    }

    /// Serves `requests` member lists, and then closes the socket. Each lists `db1`, and the first
    /// `pending` also have a pending member. Returns a channel with a message per request.
    fn serve(&self, requests: usize, pending: usize) -> mpsc::Receiver<()> {
        let listener = UnixListener::bind(&self.path).expect("a socket");
        let (sender, served) = mpsc::channel();
        thread::spawn(move || {
            for (index, mut client) in listener.incoming().flatten().take(requests).enumerate() {
                let lines = BufReader::new(&client).lines().map_while(Result::ok);
                let head: String = lines.take_while(|line| !line.is_empty()).collect();
                let mut members = vec![json!({"addr": "10.0.0.1:7946", "generation": 0,
                    "name": "db1", "state": "alive", "since": 0, "tags": {"role": "db"}})];
                // A pending member matches no filter.
                if index < pending && !head.contains("tag=") {
                    members.push(json!({"addr": "10.0.0.2:7946", "generation": 0, "name": "",
                        "state": "alive", "since": 0, "tags": {}, "pending": true}));
                }
                let _ = sender.send(());
                let list = json!({"members": members});
                // The client may have timed out.
                let _ = write!(client, "HTTP/1.0 200 OK\r\n\r\n{list}");
            }
        });
        served
    }
}

#[test]
fn pending_members_delay_success_by_up_to_a_second() {
    // Returns the duration of a successful command, and the number of its requests.
    let wait = |line, pending| {
        let socket = Socket::new();
        let served = socket.serve(usize::MAX, pending);
        let start = Instant::now();
        assert_eq!(cli(&socket.path, line), (0, String::new()), "{line}");
        (start.elapsed(), served.try_iter().count())
    };
    for line in ["wait 2", "wait 1 role=db --timeout 20s"] {
        let (time, requests) = wait(line, usize::MAX);
        assert!(time >= Duration::from_secs(1), "{line}: {time:?}");
        assert!(requests <= 8, "{line}: {requests} requests");
    }
    assert!(wait("wait 2", 2).1 <= 3, "the tags have arrived");
    assert_eq!(wait("wait 2 --timeout 0s", usize::MAX).1, 1);
}

/// Starts `wait 1 web1 --timeout 2m`, and once it warns of the missing agent, an agent of that name.
fn outlasts_missing_agent(test: &'static str, socket: &Socket) {
    let path = socket.path.to_str().expect("UTF-8");
    let mut wait = command(&["wait", "1", "web1", "--timeout", "2m", "--agent", path]);
    let mut wait = KillOnDrop(wait.stderr(Stdio::piped()).spawn().expect("it starts"));
    let log = Lines::new(wait.0.stderr.take().expect("piped"));
    let line = wait_until(2 * TIMEOUT, "it reports the missing agent", || {
        log.snapshot().pop()
    });
    assert!(line.ends_with("retrying until the timeout"), "{line}");
    let cluster = TestCluster::new(test);
    let _agent = cluster.start("web1", &["--control", path]);
    assert!(wait.wait().success());
    assert_eq!(log.into_text().lines().count(), 1);
}

#[test]
fn timeout_covers_an_agent_that_starts_late() {
    outlasts_missing_agent("wait-late", &Socket::new());
}

#[test]
fn timeout_covers_a_restart_of_the_agent() {
    let socket = Socket::new();
    socket.serve(1, 0);
    outlasts_missing_agent("wait-restart", &socket);
}

#[test]
fn lost_agent_is_an_error_at_the_timeout_or_at_once_without_one() {
    for (line, expected) in [("wait 2", 10), ("wait 2 --timeout 1s", 12)] {
        let socket = Socket::new();
        socket.serve(1, 0);
        assert_eq!(cli(&socket.path, line).0, expected, "{line}");
    }
}
