//! Node startup in one call.

use std::io;
use std::thread::JoinHandle;

use foca_runtime::protocol::Broadcasts;
use foca_runtime::{Addresses, Handle, NodeConfig, NodeId, PostcardCodec};

use crate::{register, spawn};

/// Binds a socket, determines the advertised address, and spawns a node on a dedicated thread.
///
/// `configure` sets everything except the addresses, such as the cluster name and the secret. This
/// waits only if the advertised address depends on a seed that does not resolve or has no route
/// yet; see [`Addresses::advertised`].
///
/// [`spawn`] describes the result. Use it with [`bind`](crate::bind) for a custom identity or codec.
///
/// # Errors
///
/// Fails if the addresses or the configuration are invalid, or if the socket cannot be bound.
///
/// # Panics
///
/// Panics if `async-io` cannot start its thread, which it does with the process's first socket.
///
/// # Cancel safety
///
/// This function is cancel safe. Dropping the future releases the port, and no node has started.
pub async fn join<B>(
    addresses: Addresses,
    configure: impl FnOnce(NodeConfig) -> NodeConfig<NodeId, PostcardCodec, B>,
) -> io::Result<(Handle<NodeId, PostcardCodec, B>, JoinHandle<io::Result<()>>)>
where
    B: Broadcasts<NodeId, Key: Send> + Send + 'static,
{
    let io = register(addresses.bind_sockets()?)?;
    let addr = addresses.advertised(io.local_addr()).await?;
    spawn(io, configure(addresses.node_config(addr)))
}
