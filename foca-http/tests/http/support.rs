//! Members in this process, and a server that shows what the first of them knows.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use foca_http::{Board, Bounds, serve};
use foca_runtime_tokio::{Config, Handle, NodeConfig, NodeId, PostcardCodec, bind, spawn};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

/// Time-out of each condition in a test.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(crate) struct Site {
    runtime: Runtime,
    pub(crate) node: Handle,
    pub(crate) board: Board,
    /// Where the server listens.
    pub(crate) addr: SocketAddr,
}

/// An answer: its status, its head and its body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("JSON")
    }

    /// The code of an error.
    pub(crate) fn code(&self) -> String {
        self.json()["error"]["code"]
            .as_str()
            .expect("a code")
            .to_owned()
    }
}

impl Site {
    pub(crate) fn new(bounds: Bounds) -> Self {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(2).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let node = member(&runtime, ANY_PORT, None, &[("name", "first")]);
        let board = Board::new(&node);
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a free port");
        let addr = listener.local_addr().expect("it is bound");
        let served = board.served_at(addr, ["db1.internal".to_owned()]);
        runtime.spawn(serve(listener, served, bounds, board.refused()));
        Self {
            runtime,
            node,
            board,
            addr,
        }
    }

    /// Starts another member.
    pub(crate) fn join(&self, tags: &[(&str, &str)]) -> Handle {
        self.join_at(ANY_PORT, tags)
    }

    /// Starts another member at this address.
    pub(crate) fn join_at(&self, addr: SocketAddr, tags: &[(&str, &str)]) -> Handle {
        let seed = self.node.identity().socket_addr();
        member(&self.runtime, addr, Some(seed), tags)
    }

    /// Ends a member without a goodbye.
    pub(crate) fn kill(&self, node: &Handle) {
        node.stop();
        wait_for("the end of a member", || node.has_ended().then_some(()));
    }

    /// Runs something in the runtime of the server.
    pub(crate) fn run(&self, begin: impl AsyncFnOnce()) {
        let limited = async { tokio::time::timeout(PATIENCE, begin()).await };
        self.runtime.block_on(limited).expect("timed out");
    }

    /// Sends a request as it is, and reads until the end.
    pub(crate) fn ask(&self, request: &str) -> Answer {
        send(self.addr, request)
    }

    pub(crate) fn get(&self, path: &str) -> Answer {
        get(self.addr, path)
    }

    pub(crate) fn connect(&self) -> TcpStream {
        connect(self.addr)
    }

    /// Waits until a route returns what is looked for.
    pub(crate) fn wait<T>(&self, path: &str, look: impl Fn(&Answer) -> Option<T>) -> T {
        wait_for(path, || look(&self.get(path)))
    }
}

fn connect(addr: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(addr).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a time");
    stream.set_write_timeout(Some(PATIENCE)).expect("a time");
    stream
}

fn send(addr: SocketAddr, request: &str) -> Answer {
    let mut stream = connect(addr);
    // The server may answer and close before it has read everything.
    let _ = stream.write_all(request.as_bytes());
    let mut text = Vec::new();
    let _ = stream.read_to_end(&mut text);
    let text = String::from_utf8(text).expect("text");
    let (head, body) = text.split_once("\r\n\r\n").expect("a head");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Answer {
        status: status.expect("a status"),
        head: head.to_lowercase(),
        body: body.to_owned(),
    }
}

pub(crate) fn get(addr: SocketAddr, path: &str) -> Answer {
    send(addr, &format!("GET {path} HTTP/1.0\r\n\r\n"))
}

fn member(
    runtime: &Runtime,
    addr: SocketAddr,
    seed: Option<SocketAddr>,
    tags: &[(&str, &str)],
) -> Handle {
    let _guard = runtime.enter();
    let io = wait_for("the port is free", || bind(addr).ok());
    let me = NodeId::starting_now(io.local_addr().expect("it is bound"));
    let config = NodeConfig::new(me, PostcardCodec).config(Config::local());
    let config = config.seeds(seed).tags(tags.iter().copied());
    let config = config.keep_gone(Duration::from_secs(60));
    spawn(io, config).expect("valid").0
}

pub(crate) fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(start.elapsed() < PATIENCE, "this did not happen: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
