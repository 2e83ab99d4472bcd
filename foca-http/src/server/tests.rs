//! Tests of slow clients over real connections.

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

use super::{Limits, serve};
use crate::history::{Entry, EventKind, History, MemberSnapshot, Tags};
use crate::params::Params;
use crate::process_stats::ProcessStats;
use crate::routes::events::events;
use crate::routes::members::members;
use crate::{Body, RejectReason, Rejections};

#[derive(Clone)]
struct FnService<F>(F);

impl<F: Fn(&Uri) -> Response<Body>> Service<Request<Bytes>> for FnService<F> {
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

/// A test server that stops when dropped.
struct Server {
    addr: SocketAddr,
    rejections: Rejections,
    _runtime: Runtime,
}

impl Server {
    fn new(
        limits: Limits,
        handler: impl Fn(&Uri) -> Response<Body> + Clone + Send + Sync + 'static,
    ) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let listener = runtime
            .block_on(TcpListener::bind("127.0.0.1:0"))
            .expect("a free port");
        let addr = listener.local_addr().expect("local address");
        let rejections = Rejections::default();
        runtime.spawn(serve(
            listener,
            FnService(handler),
            limits,
            rejections.clone(),
        ));
        Self {
            addr,
            rejections,
            _runtime: runtime,
        }
    }

    fn get(&self, path: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.addr).expect("server is reachable");
        stream
            .set_read_timeout(Some(Duration::from_secs(60)))
            .expect("a timeout");
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("request is sent");
        stream
    }
}

/// Responds with 100 members that have 60 kB of tags each.
fn long_list(uri: &Uri) -> Response<Body> {
    static VIEW: LazyLock<View> = LazyLock::new(|| {
        let long = BTreeMap::from([("long".to_owned(), "x".repeat(60_000))]);
        let id = |n| NodeId::new(([10, 0, 0, 1], n).into(), 1);
        View::from_meta((1..=100).map(|n| (id(n), long.clone())))
    });
    members(&VIEW, Params::from_uri(uri).expect("valid")).expect("response")
}

#[test]
fn stalled_stream_reports_lost_events() {
    let history = Arc::new(History::new());
    let served = Arc::clone(&history);
    let server = Server::new(Limits::default(), move |uri| {
        let query = Params::from_uri(uri).expect("valid");
        events(&served, query, &HeaderMap::new()).expect("response")
    });
    let mut stream = server.get("/");
    stream.read_exact(&mut [0; 12]).expect("response");
    for n in 0..20_000 {
        let tags = Tags::new(std::iter::empty());
        let member = MemberSnapshot::new("10.0.0.1:7000", &format!("member {n}"), &tags);
        history.add(vec![Entry {
            time: 0.0,
            kind: EventKind::State { event: "down" },
            member: Some(member),
        }]);
    }
    history.update(|log| log.is_closed = true);
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("response");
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
    let server = Server::new(Limits::default(), long_list);
    let mut whole = Vec::new();
    server.get("/").read_to_end(&mut whole).expect("response");
    assert!(whole.len() > 6_000_000);
    drop(whole);
    let memory = || ProcessStats::read().map_or(0, |stats| stats.resident_bytes);
    let before = memory();
    let mut readers: Vec<TcpStream> = (0..64).map(|_| server.get("/")).collect();
    for _ in 0..2 {
        for reader in &mut readers {
            reader.read_exact(&mut [0]).expect("response");
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    // Buffering every response would take 390 MB. The margin allows for concurrent tests.
    let grown = memory().saturating_sub(before);
    assert!(grown < 32_000_000, "{grown}");
    let mut none = String::new();
    server
        .get("/?tag=long=")
        .read_to_string(&mut none)
        .expect("response");
    assert!(none.ends_with("{\"members\":[]}\n"));
}

#[test]
fn extreme_limits_are_accepted() {
    let limits = Limits {
        connections_max: 0,
        streams_max: usize::MAX,
        body_bytes_max: usize::MAX,
        request_time_max: Duration::MAX,
        answer_time_max: Duration::MAX,
        answer_pause_max: Duration::MAX,
        stream_pause_max: Duration::MAX,
    };
    let server = Server::new(limits, long_list);
    let mut reader = server.get("/");
    let mut whole = Vec::new();
    reader.read_to_end(&mut whole).expect("response");
    assert!(whole.len() > 6_000_000);
}

#[test]
fn idle_and_slow_clients_time_out() {
    let limits = Limits {
        answer_pause_max: Duration::from_millis(300),
        ..Limits::default()
    };
    let idle_server = Server::new(limits, long_list);
    let limits = Limits {
        answer_time_max: Duration::from_secs(1),
        ..Limits::default()
    };
    let slow_server = Server::new(limits, long_list);
    let _idle = idle_server.get("/");
    let mut slow = slow_server.get("/");
    let start = Instant::now();
    while [&idle_server, &slow_server]
        .iter()
        .any(|server| server.rejections.count(RejectReason::Unread) == 0)
    {
        assert!(start.elapsed() < Duration::from_secs(60));
        // Fast enough to avoid the write timeout, but too slow to finish in time.
        let _ = slow.read(&mut [0; 50_000]);
        std::thread::sleep(Duration::from_millis(50));
    }
}
