//! Another service around a board, at a Unix socket.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::task::{Context, Poll};

use bytes::Bytes;
use foca_http::{Board, Body, Bounds, Why, json, serve};
use http::{Request, Response};
use tokio::net::UnixListener;
use tower_service::Service;

use crate::support::{PATIENCE, Site};

/// Answers how long the body of a request is.
#[derive(Clone)]
struct Measure(Board);

impl Service<Request<Bytes>> for Measure {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        match request.uri().path() {
            "/length" => ready(Ok(json(&request.body().len()))),
            _ => self.0.call(request),
        }
    }
}

#[test]
fn service_around_a_board_gets_whole_bodies() {
    let site = Site::new(Bounds::default());
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("control.sock");
    let _ = std::fs::remove_file(&path);
    let mut bounds = Bounds::default();
    bounds.body_bytes_max = 65_536;
    let (service, refused) = (Measure(site.board.clone()), site.board.refused());
    site.run(async || {
        let listener = UnixListener::bind(&path).expect("a new path");
        tokio::spawn(serve(listener, service, bounds, refused));
    });
    let ask = |path_and_body: (&str, usize)| {
        let mut stream = UnixStream::connect(&path).expect("it listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
        stream.set_write_timeout(Some(PATIENCE)).expect("a timeout");
        let (target, length) = path_and_body;
        let head = format!("POST {target} HTTP/1.1\r\nContent-Length: {length}\r\n\r\n");
        let _ = stream.write_all(format!("{head}{}", "x".repeat(length)).as_bytes());
        let mut answer = String::new();
        let _ = stream.read_to_string(&mut answer);
        answer
    };
    assert!(ask(("/length", 65_536)).ends_with("\r\n\r\n65536\n"));
    assert!(ask(("/length", 0)).ends_with("\r\n\r\n0\n"));
    assert!(ask(("/length", 65_537)).contains("\"too_long\""));
    assert!(ask(("/v1/members", 5)).contains("\"read_only\""));
    assert_eq!(site.board.refused().of(Why::BodyBytes), 1);
}
