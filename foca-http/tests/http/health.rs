//! Tests of `/livez` and `/readyz` on a stalled or isolated node.

use std::net::{SocketAddr, UdpSocket};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use foca_http::{Limits, StatusService, serve};
use foca_runtime_tokio::{Config, Handle, NodeConfig, NodeId, PostcardCodec, TokioIo, spawn};
use tokio::runtime::{Builder, Runtime};

use crate::support::{TIMEOUT, TestResponse, get, wait_for};

/// Builds a runtime with one worker, like those that run the agent's node and HTTP server.
fn runtime() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).enable_all();
    builder.build().expect("a runtime")
}

fn socket() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:0").expect("a free port")
}

fn member(runtime: &Runtime, socket: UdpSocket, seed: Option<SocketAddr>) -> Handle {
    member_with(runtime, socket, |config| {
        config.seeds(seed).may_start_alone(true)
    })
}

fn member_with(
    runtime: &Runtime,
    socket: UdpSocket,
    configure: impl FnOnce(NodeConfig) -> NodeConfig,
) -> Handle {
    let _guard = runtime.enter();
    let id = NodeId::starting_now(socket.local_addr().expect("local address"));
    let config = NodeConfig::new(id, PostcardCodec)
        .config(Config::local())
        .join_timeout(Duration::from_millis(100));
    let io = TokioIo::new(socket).expect("a runtime");
    spawn(io, configure(config))
        .expect("a valid configuration")
        .0
}

struct Server {
    addr: SocketAddr,
    _runtime: Runtime,
}

impl Server {
    fn new(node: &Handle) -> Self {
        let runtime = runtime();
        let listener = runtime
            .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
            .expect("a free port");
        let addr = listener.local_addr().expect("local address");
        let service = StatusService::new(node);
        let rejections = service.rejections();
        runtime.spawn(serve(listener, service, Limits::default(), rejections));
        Self {
            addr,
            _runtime: runtime,
        }
    }

    fn get(&self, path: &str) -> TestResponse {
        get(self.addr, path)
    }

    fn wait_for_status(&self, path: &str, status: u16) -> TestResponse {
        wait_for(path, || {
            Some(self.get(path)).filter(|response| response.status == status)
        })
    }
}

#[test]
fn blocked_executor_fails_both_health_checks() {
    let runtime = runtime();
    let node = member(&runtime, socket(), None);
    let server = Server::new(&node);
    server.wait_for_status("/readyz", 200);

    let (release, released) = mpsc::channel::<()>();
    runtime.spawn(async move { released.recv() });
    let livez = server.wait_for_status("/livez", 503);
    assert!(livez.body.contains("stalled"), "{livez:?}");
    assert_eq!(server.get("/readyz").status, 503);
    assert_eq!(server.get("/metrics").status, 200);

    drop(release);
    server.wait_for_status("/livez", 200);
    server.wait_for_status("/readyz", 200);
}

#[test]
fn stuck_node_lock_does_not_hang_the_server() {
    let runtime = runtime();
    let node = member(&runtime, socket(), None);
    let server = Server::new(&node);
    let (release, released) = mpsc::channel::<()>();
    let (lock_taken, wait_for_lock) = mpsc::channel();
    let holder = thread::spawn(move || {
        node.with_broadcasts(|_| {
            lock_taken.send(()).expect("the test waits");
            let _ = released.recv();
        });
    });
    wait_for_lock
        .recv_timeout(TIMEOUT)
        .expect("the lock is taken");

    // This request arrives before the stall timeout has passed.
    assert_eq!(server.get("/readyz").status, 503);
    assert_eq!(server.get("/livez").status, 503);
    for path in ["/metrics", "/v1/info", "/v1/members", "/v1/targets"] {
        let response = server.get(path);
        assert_eq!((response.status, &*response.code()), (503, "stalled"));
    }

    drop(release);
    holder.join().expect("no panic");
    server.wait_for_status("/readyz", 200);
}

#[test]
fn strict_readiness_waits_for_a_seed() {
    let runtime = runtime();
    let seed_socket = socket();
    let seed_addr = seed_socket.local_addr().expect("local address");
    let server = Server::new(&member(&runtime, socket(), Some(seed_addr)));
    for path in ["/readyz", "/readyz?strict=false", "/readyz?from=haproxy"] {
        server.wait_for_status(path, 200);
    }
    for path in ["/readyz?strict", "/readyz?strict=1", "/readyz?strict=true"] {
        let response = server.get(path);
        assert_eq!(response.status, 503, "{path}");
        assert_eq!(response.body, format!("no answer yet from {seed_addr}\n"));
    }
    assert_eq!(server.get("/readyz?strict=maybe").status, 400);
    assert_eq!(server.get("/livez").status, 200);

    let seed = member(&runtime, seed_socket, None);
    server.wait_for_status("/readyz?strict", 200);
    // A member without seeds has nothing to wait for.
    Server::new(&seed).wait_for_status("/readyz?strict", 200);
}

#[test]
fn member_that_is_no_seed_is_not_ready_alone() {
    let runtime = runtime();
    let seed_socket = socket();
    let seed_addr = seed_socket.local_addr().expect("local address");
    let server = Server::new(&member_with(&runtime, socket(), |config| {
        config.seeds([seed_addr])
    }));
    wait_for("the join timeout", || {
        let response = server.get("/readyz");
        assert_eq!(response.status, 503);
        response.body.contains("`may_start_alone`").then_some(())
    });

    let _seed = member(&runtime, seed_socket, None);
    server.wait_for_status("/readyz", 200);
}
