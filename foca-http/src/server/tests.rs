//! Readers that are slower than what they read, on real connections.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::{Ready, ready};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use foca_runtime::{NodeId, View};
use http::{HeaderMap, Request, Response, Uri};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tower_service::Service;

use super::{Bounds, serve};
use crate::history::{Entry, History, Tags, What, Who};
use crate::params::Query;
use crate::process_stats::Process;
use crate::routes::events::events;
use crate::routes::members::members;
use crate::{Body, Refused, Why};

#[derive(Clone)]
struct Answers<F>(F);

impl<F: Fn(&Uri) -> Response<Body>> Service<Request<Bytes>> for Answers<F> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        ready(Ok((self.0)(request.uri())))
    }
}

/// A server that runs for as long as this exists.
struct Server {
    addr: SocketAddr,
    refused: Refused,
    _runtime: Runtime,
}

impl Server {
    fn new(
        bounds: Bounds,
        answer: impl Fn(&Uri) -> Response<Body> + Clone + Send + Sync + 'static,
    ) -> Self {
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a free port");
        let addr = listener.local_addr().expect("it is bound");
        let refused = Refused::default();
        runtime.spawn(serve(listener, Answers(answer), bounds, refused.clone()));
        Self {
            addr,
            refused,
            _runtime: runtime,
        }
    }

    fn ask(&self, path: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.addr).expect("it listens");
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .expect("a timeout");
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("it reads");
        stream
    }
}

/// Lists a hundred members with long tags.
fn long_list(uri: &Uri) -> Response<Body> {
    static VIEW: LazyLock<View> = LazyLock::new(|| {
        let long = BTreeMap::from([("long".to_owned(), "x".repeat(60_000))]);
        let id = |n| NodeId::new(([10, 0, 0, 1], n).into(), 1);
        View::from_meta((1..=100).map(|n| (id(n), long.clone())))
    });
    members(&VIEW, Query::of(uri).expect("valid")).expect("an answer")
}

#[test]
fn stream_that_reads_nothing_is_told_what_it_missed() {
    let history = Arc::new(History::new());
    let shown = Arc::clone(&history);
    let server = Server::new(Bounds::default(), move |uri| {
        let query = Query::of(uri).expect("valid");
        events(&shown, query, &HeaderMap::new()).expect("an answer")
    });
    let mut stream = server.ask("/");
    stream.read_exact(&mut [0; 12]).expect("an answer");
    for n in 0..20_000 {
        let member = Who {
            addr: ([10, 0, 0, 1], 7_000).into(),
            name: format!("member {n}"),
            tags: Tags::new(std::iter::empty()),
        };
        let (time, what) = (0.0, What::Down);
        history.add(vec![Entry { time, what, member }]);
    }
    history.change(|log| log.is_over = true);
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("an answer");
    let seen = text
        .lines()
        .filter(|line| line.contains("\"down\""))
        .count();
    let lost = text.lines().filter_map(|line| {
        let (_, missing) = line.split_once("\"event\":\"lost\",\"missing\":")?;
        missing.trim_end_matches('}').parse::<usize>().ok()
    });
    let lost: Vec<usize> = lost.collect();
    assert!(!lost.is_empty() && seen >= 4_096, "{seen}");
    assert_eq!(seen + lost.iter().sum::<usize>(), 20_000);
}

#[test]
fn slow_readers_of_long_lists_cost_little_memory() {
    let server = Server::new(Bounds::default(), long_list);
    let mut whole = Vec::new();
    server.ask("/").read_to_end(&mut whole).expect("an answer");
    assert!(whole.len() > 6_000_000);
    drop(whole);
    let memory = || Process::read().map_or(0, |it| it.resident_bytes);
    let before = memory();
    let mut readers: Vec<TcpStream> = (0..64).map(|_| server.ask("/")).collect();
    for _ in 0..2 {
        for reader in &mut readers {
            reader.read_exact(&mut [0]).expect("an answer");
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    // As text, all of them would have 390 MB. Other tests of this process need some as well.
    let grown = memory().saturating_sub(before);
    assert!(grown < 32_000_000, "{grown}");
    let mut none = String::new();
    server
        .ask("/?tag=long=")
        .read_to_string(&mut none)
        .expect("an answer");
    assert!(none.ends_with("{\"members\":[]}\n"));
}

#[test]
fn lowest_and_highest_bounds_harm_nobody() {
    let bounds = Bounds {
        connections_max: 0,
        streams_max: usize::MAX,
        body_bytes_max: usize::MAX,
        request_time_max: Duration::MAX,
        answer_time_max: Duration::MAX,
        answer_pause_max: Duration::MAX,
        stream_pause_max: Duration::MAX,
    };
    let server = Server::new(bounds, long_list);
    let (mut reader, mut whole) = (server.ask("/"), Vec::new());
    reader.read_to_end(&mut whole).expect("an answer");
    assert!(whole.len() > 6_000_000);
}

#[test]
fn readers_who_take_nothing_or_too_little_are_left() {
    let bounds = Bounds {
        answer_pause_max: Duration::from_millis(300),
        ..Bounds::default()
    };
    let nothing = Server::new(bounds, long_list);
    let bounds = Bounds {
        answer_time_max: Duration::from_secs(1),
        ..Bounds::default()
    };
    let little = Server::new(bounds, long_list);
    let (_idle, mut slow) = (nothing.ask("/"), little.ask("/"));
    let start = Instant::now();
    while [&nothing, &little]
        .iter()
        .any(|it| it.refused.of(Why::Unread) == 0)
    {
        assert!(start.elapsed() < Duration::from_secs(60));
        // More than a pause, and less than all.
        let _ = slow.read(&mut [0; 50_000]);
        std::thread::sleep(Duration::from_millis(50));
    }
}
