//! The conformance suite and `spawn_transport` on a transport other than UDP.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use foca_runtime::testing::memory::{MemoryTransport, Network};
use foca_runtime::testing::{Shell, within};
use foca_runtime_smol::io::TransportIo;
use foca_runtime_smol::{NodeConfig, NodeId, PostcardCodec, SmolTime, spawn_transport};

#[derive(Default)]
struct InMemory {
    network: Network<SocketAddr>,
    ports: AtomicU16,
}

impl Shell for InMemory {
    type Io = TransportIo<MemoryTransport<SocketAddr>, SmolTime>;

    fn bind(&self, mut addr: SocketAddr) -> io::Result<Self::Io> {
        if addr.port() == 0 {
            addr.set_port(self.ports.fetch_add(1, Ordering::Relaxed) + 1);
        }
        Ok(TransportIo::new(self.network.bind(addr)?, SmolTime::new()))
    }

    fn local_addr(&self, io: &Self::Io) -> io::Result<SocketAddr> {
        Ok(*io.transport().addr())
    }

    fn inject(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.network
            .send(datagram, SocketAddr::new(to.ip(), u16::MAX), &to)
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        smol::spawn(future).detach();
    }

    async fn sleep(&self, duration: Duration) {
        smol::Timer::after(duration).await;
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        smol::block_on(future)
    }
}

foca_runtime::conformance!(InMemory::default());

#[test]
fn custom_transport_is_spawned_in_one_call() {
    let shell = InMemory::default();
    let addrs = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let nodes = addrs.map(|addr| {
        let config = NodeConfig::new(NodeId::new(addr, 1), PostcardCodec).seeds(addrs);
        let transport = shell.network.bind(addr).expect("a free address");
        spawn_transport(transport, config).expect("a valid configuration")
    });
    shell.block_on(within(&shell, "the members meet", || {
        nodes.iter().all(|(node, _)| node.members().len() == 1)
    }));
    for (node, thread) in nodes {
        node.stop();
        thread.join().expect("no panic").expect("no error");
    }
}
