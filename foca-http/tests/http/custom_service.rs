//! Tests of a custom service that wraps the status service on a Unix socket.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::task::{Context, Poll};

use bytes::Bytes;
use foca_http::{Body, Limits, RejectReason, StatusService, json, serve};
use http::{Request, Response};
use tokio::net::UnixListener;
use tower_service::Service;

use crate::support::{TIMEOUT, TestCluster};

/// Adds a `/length` route that responds with the size of the request body.
#[derive(Clone)]
struct BodyLength(StatusService);

impl Service<Request<Bytes>> for BodyLength {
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
fn custom_service_receives_complete_bodies() {
    let cluster = TestCluster::new(Limits::default());
    // A socket's path must be shorter than that of a checkout may be.
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("control.sock");
    let mut limits = Limits::default();
    limits.body_bytes_max = 65_536;
    let service = BodyLength(cluster.service.clone());
    let rejections = cluster.service.rejections();
    cluster.run(async || {
        let listener = UnixListener::bind(&path).expect("a new path");
        tokio::spawn(serve(listener, service, limits, rejections));
    });
    let send = |target: &str, length: usize| {
        let mut stream = UnixStream::connect(&path).expect("server is reachable");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        stream.set_write_timeout(Some(TIMEOUT)).expect("a timeout");

        let head = format!("POST {target} HTTP/1.1\r\nContent-Length: {length}\r\n\r\n");
        let _ = stream.write_all(format!("{head}{}", "x".repeat(length)).as_bytes());
        let mut response = String::new();
        let _ = stream.read_to_string(&mut response);
        response
    };
    assert!(send("/length", 65_536).ends_with("\r\n\r\n65536\n"));
    assert!(send("/length", 0).ends_with("\r\n\r\n0\n"));
    assert!(send("/length", 65_537).contains("\"too_long\""));
    assert!(send("/v1/members", 5).contains("\"read_only\""));
    assert_eq!(
        cluster.service.rejections().count(RejectReason::BodyBytes),
        1
    );
}
