//! What others can make a server do.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use foca_http::{Bounds, Why};

use crate::support::{PATIENCE, Site, wait_for};

fn bounds(change: impl FnOnce(&mut Bounds)) -> Bounds {
    let mut bounds = Bounds::default();
    change(&mut bounds);
    bounds
}

/// Whether the server has closed this connection.
fn is_closed(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("a mode");
    match stream.read(&mut [0; 1_024]) {
        Ok(read) => read == 0,
        Err(error) => error.kind() != std::io::ErrorKind::WouldBlock,
    }
}

#[test]
fn connections_beyond_the_bound_replace_the_oldest() {
    let site = Site::new(bounds(|it| (it.connections_max, it.streams_max) = (8, 2)));
    let events = |site: &Site| {
        let mut stream = site.connect();
        write!(stream, "GET /v1/events HTTP/1.0\r\n\r\n").expect("it listens");
        let mut begin = [0; 12];
        stream.read_exact(&mut begin).expect("an answer");
        (stream, String::from_utf8_lossy(&begin[9..]).into_owned())
    };
    let streams = [events(&site), events(&site)];
    assert_eq!(events(&site).1, "503");
    // They send nothing, like many others before and after.
    let silent: Vec<TcpStream> = (0..100).map(|_| site.connect()).collect();
    assert_eq!(site.get("/livez").status, 200);
    wait_for("the end of the oldest", || {
        silent[..90].iter().all(is_closed).then_some(())
    });
    assert!(!is_closed(&silent[99]));
    let refused = site.board.refused();
    assert!(refused.of(Why::Connections) >= 94 && refused.of(Why::Streams) == 1);
    for (stream, status) in &streams {
        assert!(status == "200" && !is_closed(stream), "streams stay");
    }
}

#[test]
fn requests_are_short_and_come_in_time() {
    let site = Site::new(bounds(|it| {
        it.request_time_max = Duration::from_millis(300)
    }));
    let long = format!("GET /livez?{} HTTP/1.0\r\n\r\n", "x".repeat(9_000));
    assert_eq!(site.ask(&long).status, 431);
    let mut slow = site.connect();
    let start = Instant::now();
    while !is_closed(&slow) {
        // A byte from time to time helps nobody.
        let _ = slow.write(b"G");
        std::thread::sleep(Duration::from_millis(50));
        assert!(start.elapsed() < Duration::from_secs(10));
    }
    let refused = site.board.refused();
    assert_eq!(
        [Why::HeadBytes, Why::HeadTime].map(|why| refused.of(why)),
        [1, 1]
    );
    // Nobody reads a body here. Its sender gets the answer nevertheless.
    let body = "x".repeat(200_000);
    let posted = format!(
        "POST /v1/tags HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    assert_eq!(site.ask(&posted).code(), "read_only");
}

#[test]
fn half_closed_clients_get_their_response() {
    let site = Site::new(bounds(|bounds| bounds.streams_max = 1));
    let request = |path: &str| {
        let mut stream = site.connect();
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("it listens");
        stream.shutdown(Shutdown::Write).expect("it is open");
        BufReader::new(stream)
            .lines()
            .map(|line| line.expect("text"))
    };
    // The end of the input races with the response.
    for _ in 0..50 {
        assert_eq!(request("/livez").last().as_deref(), Some("ok"));
    }
    let subscribe = || {
        let mut lines = request("/v1/events");
        lines
            .next()
            .expect("a response")
            .contains("200")
            .then_some(lines)
    };
    let mut first = subscribe().expect("a free slot");
    // Over TCP it may as well have gone, so it must not keep the only slot.
    let _second = wait_for("a free slot", subscribe);
    let _peer = site.join(&[]);
    let deadline = Instant::now() + PATIENCE;
    while !first.next().expect("it stays open").contains("\"up\"") {
        assert!(Instant::now() < deadline, "no event");
    }
}
