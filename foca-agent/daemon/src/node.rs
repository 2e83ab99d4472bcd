//! A node and the task that drives it.

use std::io;
use std::net::SocketAddr;

use foca_runtime_tokio::error::{MetaError, StartError};
use foca_runtime_tokio::io::BoundSockets;
use foca_runtime_tokio::{Handle, NodeConfig, TokioSockets, Transports, register, spawn};
use tokio::task::JoinHandle;

use crate::Failure;

/// A node that runs until it is stopped or killed.
pub(crate) struct Member {
    pub(crate) handle: Handle,
    driver: JoinHandle<io::Result<()>>,
}

impl Member {
    pub(crate) fn start(config: NodeConfig, socket: TokioSockets) -> Result<Self, Failure> {
        let (handle, driver) = spawn(socket, config).map_err(start_failure)?;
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

/// Converts the error of a node that cannot start.
pub(crate) fn start_failure(error: impl Into<io::Error>) -> Failure {
    let error: io::Error = error.into();
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(StartError::Meta(MetaError::TooLong)) => Failure::Tags(
            "the tags exceed the total limit of 64 KiB, together with the name and any tags that \
             `foca-agent tags` has saved in the state file"
                .to_owned(),
        ),
        _ => Failure::Running(error.to_string()),
    }
}

/// Starts a test node without peers.
#[cfg(test)]
pub(crate) fn alone() -> Handle {
    started(|config| config)
}

/// Starts a test node on loopback, with `configure` applied to its configuration.
#[cfg(test)]
pub(crate) fn started(configure: impl FnOnce(NodeConfig) -> NodeConfig) -> Handle {
    use foca_runtime_tokio::{NodeId, PostcardCodec};

    let (socket, addr) = bind_to(([127, 0, 0, 1], 0).into(), Transports::Udp).expect("a free port");
    let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
        .config(foca_runtime_tokio::Config::local())
        .may_start_alone(true);
    Member::start(configure(config), socket)
        .expect("valid")
        .handle
}

/// Binds the sockets of `transports`, and returns them with their local address.
pub(crate) fn bind_to(
    addr: SocketAddr,
    transports: Transports,
) -> Result<(TokioSockets, SocketAddr), Failure> {
    let sockets = BoundSockets::bind_raw(addr, transports)
        .and_then(register)
        .map_err(|error| Failure::Bind { addr, error })?;
    let addr = sockets.local_addr();
    Ok((sockets, addr))
}
