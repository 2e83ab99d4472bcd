//! A member in this process: its handle, and the task that runs it.

use std::io;
use std::net::{SocketAddr, UdpSocket};

use foca_runtime_tokio::{
    Handle, NodeConfig, NodeId, PostcardCodec, TokioIo, hear_refusals, spawn,
};
use tokio::task::JoinHandle;

use crate::Failure;

/// A member that runs until it is stopped or killed.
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

    /// Waits for the end of a member that was stopped or has failed.
    pub(crate) async fn ended(self) -> Result<(), Failure> {
        match self.driver.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(Failure::Running(format!("the socket failed: {error}"))),
            Err(error) => Err(Failure::Running(format!("the member failed: {error}"))),
        }
    }

    /// Ends the member without a goodbye, as when its process dies.
    pub(crate) async fn kill(self) {
        self.driver.abort();
        // Wait for the task, so that the socket is closed.
        let _ = self.driver.await;
    }
}

/// A member without others, for tests.
#[cfg(test)]
pub(crate) fn alone() -> Handle {
    started(|config| config)
}

/// A member with this change of its configuration, for tests.
#[cfg(test)]
pub(crate) fn started(change: impl FnOnce(Configured) -> Configured) -> Handle {
    let (socket, addr) = bind_to(([127, 0, 0, 1], 0).into()).expect("a free port");
    let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
        .config(foca_runtime_tokio::Config::local());
    Member::start(change(config), socket).expect("valid").handle
}

#[cfg(test)]
type Configured = NodeConfig<NodeId, PostcardCodec>;

/// Binds a socket, and returns its address.
pub(crate) fn bind_to(addr: SocketAddr) -> Result<(TokioIo, SocketAddr), Failure> {
    let bound = UdpSocket::bind(addr).and_then(|socket| {
        hear_refusals(&socket);
        let socket = TokioIo::new(socket)?;
        let addr = socket.local_addr()?;
        Ok((socket, addr))
    });
    bound.map_err(|error| Failure::Bind { addr, error })
}
