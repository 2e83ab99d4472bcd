//! A node and the task that drives it.

use std::io;
use std::net::{SocketAddr, UdpSocket};

use foca_runtime_tokio::io::enable_icmp_errors;
use foca_runtime_tokio::{Handle, NodeConfig, NodeId, PostcardCodec, TokioIo, spawn};
use tokio::task::JoinHandle;

use crate::Failure;

/// A node that runs until it is stopped or killed.
pub(crate) struct Member {
    pub(crate) handle: Handle,
    driver: JoinHandle<io::Result<()>>,
}

impl Member {
    pub(crate) fn start(
        config: NodeConfig<NodeId, PostcardCodec>,
        socket: TokioIo,
    ) -> Result<Self, Failure> {
        let (handle, driver) =
            spawn(socket, config).map_err(|error| Failure::Running(error.to_string()))?;
        Ok(Self { handle, driver })
    }

    /// Waits for the driver task to exit after the node was stopped or has failed.
    pub(crate) async fn wait(self) -> Result<(), Failure> {
        match self.driver.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(Failure::Running(format!("the socket failed: {error}"))),
            Err(error) => Err(Failure::Running(format!("the node failed: {error}"))),
        }
    }

    /// Aborts the node without a graceful leave, as if its process had crashed.
    pub(crate) async fn kill(self) {
        self.driver.abort();
        // Wait for the task, so that the socket is closed.
        let _ = self.driver.await;
    }
}

/// Starts a test node without peers.
#[cfg(test)]
pub(crate) fn alone() -> Handle {
    started(|config| config)
}

/// Starts a test node on loopback, with `configure` applied to its configuration.
#[cfg(test)]
pub(crate) fn started(configure: impl FnOnce(TestConfig) -> TestConfig) -> Handle {
    let (socket, addr) = bind_to(([127, 0, 0, 1], 0).into()).expect("a free port");
    let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
        .config(foca_runtime_tokio::Config::local());
    Member::start(configure(config), socket)
        .expect("valid")
        .handle
}

#[cfg(test)]
type TestConfig = NodeConfig<NodeId, PostcardCodec>;

/// Binds a UDP socket with ICMP error reporting, and returns it with its local address.
pub(crate) fn bind_to(addr: SocketAddr) -> Result<(TokioIo, SocketAddr), Failure> {
    let bound = UdpSocket::bind(addr).and_then(|socket| {
        enable_icmp_errors(&socket);
        let socket = TokioIo::new(socket)?;
        let addr = socket.local_addr()?;
        Ok((socket, addr))
    });
    bound.map_err(|error| Failure::Bind { addr, error })
}
