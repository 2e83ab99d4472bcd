//! A node and the task that drives it.

use std::io;
use std::net::SocketAddr;

use foca_agent_os::error::Failure;
use foca_agent_os::node::spawn_node;
use foca_runtime_tokio::error::{MetaError, StartError};
use foca_runtime_tokio::io::BoundSockets;
use foca_runtime_tokio::{Handle, NodeConfig, TokioSockets, Transports, register};
use tokio::task::JoinHandle;

/// A node that runs until it is stopped.
pub struct Member {
    /// The handle of the node.
    pub handle: Handle,
    driver: JoinHandle<io::Result<()>>,
}

impl Member {
    /// Starts a node on `socket`, and spawns its driver.
    pub fn start(config: NodeConfig, socket: TokioSockets) -> Result<Self, Failure> {
        let (handle, driver) = spawn_node(socket, config).map_err(start_failure)?;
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
