//! An in-process test cluster with an HTTP server for its first node.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use foca_http::{Limits, StatusService, serve};
use foca_runtime_support::ports;
use foca_runtime_tokio::{Config, Handle, NodeConfig, NodeId, PostcardCodec, bind, spawn};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

/// Timeout for each condition that a test waits for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(crate) struct TestCluster {
    runtime: Runtime,
    pub(crate) node: Handle,
    pub(crate) service: StatusService,
    /// Address of the HTTP server.
    pub(crate) addr: SocketAddr,
}

/// A parsed HTTP response. `head` holds the status line and headers in lower case.
#[derive(Debug)]
pub(crate) struct TestResponse {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl TestResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }

    /// Returns the `code` of a JSON error response.
    pub(crate) fn code(&self) -> String {
        self.json()["error"]["code"]
            .as_str()
            .expect("a code")
            .to_owned()
    }
}

impl TestCluster {
    pub(crate) fn new(limits: Limits) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        let node = member(&runtime, ANY_PORT, None, &[("name", "first")]);
        let service = StatusService::new(&node);
        let listener = runtime
            .block_on(TcpListener::bind("127.0.0.1:0"))
            .expect("a free port");
        let addr = listener.local_addr().expect("local address");
        let served = service.with_host_check(addr, ["db1.internal".to_owned()]);
        runtime.spawn(serve(listener, served, limits, service.rejections()));
        Self {
            runtime,
            node,
            service,
            addr,
        }
    }

    /// Starts a node that joins the cluster.
    pub(crate) fn join(&self, tags: &[(&str, &str)]) -> Handle {
        self.join_at(ANY_PORT, tags)
    }

    /// Starts a node on `addr` that joins the cluster.
    pub(crate) fn join_at(&self, addr: SocketAddr, tags: &[(&str, &str)]) -> Handle {
        let seed = self.node.identity().socket_addr();
        member(&self.runtime, addr, Some(seed), tags)
    }

    /// Stops a node without a graceful leave.
    pub(crate) fn kill(&self, node: &Handle) {
        node.stop();
        wait_for("the node to stop", || node.has_ended().then_some(()));
    }

    /// Runs an async closure on the server's runtime, with a timeout.
    pub(crate) fn run(&self, task: impl AsyncFnOnce()) {
        let limited = async { tokio::time::timeout(TIMEOUT, task()).await };
        self.runtime.block_on(limited).expect("timed out");
    }

    /// Sends a raw request and reads the response until the connection closes.
    pub(crate) fn send(&self, request: &str) -> TestResponse {
        send(self.addr, request)
    }

    pub(crate) fn get(&self, path: &str) -> TestResponse {
        get(self.addr, path)
    }

    pub(crate) fn connect(&self) -> TcpStream {
        connect(self.addr)
    }

    /// Polls `path` until `check` returns a value.
    pub(crate) fn wait<T>(&self, path: &str, check: impl Fn(&TestResponse) -> Option<T>) -> T {
        wait_for(path, || check(&self.get(path)))
    }
}

fn connect(addr: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(addr).expect("server is reachable");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a time");
    stream.set_write_timeout(Some(TIMEOUT)).expect("a time");
    stream
}

fn send(addr: SocketAddr, request: &str) -> TestResponse {
    let mut stream = connect(addr);
    // The server may respond and close before it has read the whole request.
    let _ = stream.write_all(request.as_bytes());
    let mut text = Vec::new();
    let _ = stream.read_to_end(&mut text);
    let text = String::from_utf8(text).expect("text");
    let (head, body) = text.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    TestResponse {
        status: status.expect("a status"),
        head: head.to_lowercase(),
        body: body.to_owned(),
    }
}

pub(crate) fn get(addr: SocketAddr, path: &str) -> TestResponse {
    send(addr, &format!("GET {path} HTTP/1.0\r\n\r\n"))
}

fn member(
    runtime: &Runtime,
    addr: SocketAddr,
    seed: Option<SocketAddr>,
    tags: &[(&str, &str)],
) -> Handle {
    let _guard = runtime.enter();
    let addr = ports::reserve(addr);
    let io = wait_for("the port is free", || bind(addr).ok());
    let me = NodeId::starting_now(io.local_addr().expect("local address"));
    let config = NodeConfig::new(me, PostcardCodec)
        .config(Config::local())
        .seeds(seed)
        .tags(tags.iter().copied());
    spawn(io, config).expect("valid").0
}

pub(crate) fn wait_for<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = check() {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out waiting for:  {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
