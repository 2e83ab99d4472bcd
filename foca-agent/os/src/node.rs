//! The one place that spawns a node's driver.

use std::io;

use foca_runtime_tokio::{Handle, NodeConfig, TokioSockets};
use tokio::task::JoinHandle;

/// Starts a node on `sockets`, and spawns its driver.
///
/// The driver is generic. If the daemon and the demo each spawned it, the binary would contain it
/// twice, and grow by an eighth.
pub fn spawn_node(
    sockets: TokioSockets,
    config: NodeConfig,
) -> io::Result<(Handle, JoinHandle<io::Result<()>>)> {
    foca_runtime_tokio::spawn(sockets, config)
}
