//! Socket binding and node startup.

use std::io;
use std::net::SocketAddr;

use foca_runtime::io::{Io, Transport, TransportIo, bind_udp, enable_icmp_errors};
use foca_runtime::protocol::{Broadcasts, Codec};
use foca_runtime::{Addressable, Endpoint, Handle, NodeConfig, Peer, start};
use tokio::task::JoinHandle;

use crate::TokioIo;
use crate::time::{TokioTime, current_runtime};

/// Binds a UDP socket. With port 0 the OS assigns a port; see [`TokioIo::local_addr`].
///
/// Peers send to the address in the node's identity, which differs from the bind address behind NAT
/// or when binding to a wildcard address.
///
/// # Errors
///
/// Fails if the address cannot be bound, or if called outside a tokio runtime.
///
/// # Panics
///
/// Panics if the runtime was built without I/O or time enabled.
pub fn bind(addr: SocketAddr) -> io::Result<TokioIo> {
    let socket = bind_udp(addr)?;
    enable_icmp_errors(&socket);
    TokioIo::new(socket)
}

/// Spawns a node on the current tokio runtime.
///
/// `io` comes from [`bind`] or [`bind_transports`](crate::bind_transports).
///
/// The task returns `Ok` after [`Handle::leave_gracefully`] or [`Handle::stop`], and an error
/// if the socket fails. Aborting the task stops the node without a graceful leave. Dropping the
/// [`JoinHandle`] leaves it running.
///
/// # Errors
///
/// Fails if the configuration is invalid, or if called outside a tokio runtime.
#[expect(clippy::type_complexity, reason = "callers destructure the pair")]
pub fn spawn<I, C, B>(
    io: impl Io + Send + Unpin + 'static,
    config: NodeConfig<I, C, B>,
) -> io::Result<(Handle<I, C, B>, JoinHandle<io::Result<()>>)>
where
    I: Peer<Addr: Send> + Send + 'static,
    C: Codec<I> + Send + 'static,
    B: Broadcasts<I, Key: Send> + Send + 'static,
{
    let runtime = current_runtime()?;
    let (handle, driver) = start(config, io)?;
    Ok((handle, runtime.spawn(driver)))
}

/// Spawns a node on a custom [`Transport`]. Otherwise the same as [`spawn`].
///
/// # Errors
///
/// Fails if the configuration is invalid, or if called outside a tokio runtime.
///
/// # Panics
///
/// Panics if the runtime was built without time enabled.
#[expect(clippy::type_complexity, reason = "callers destructure the pair")]
pub fn spawn_transport<T, I, C, B>(
    transport: T,
    config: NodeConfig<I, C, B>,
) -> io::Result<(Handle<I, C, B>, JoinHandle<io::Result<()>>)>
where
    T: Transport<Addr = Endpoint<I>> + Send + Unpin + 'static,
    I: Addressable<Addr: Send> + Send + 'static,
    C: Codec<I> + Send + 'static,
    B: Broadcasts<I, Key: Send> + Send + 'static,
{
    let io = TransportIo::new(transport, TokioTime::new()?);
    let (handle, driver) = start(config, io)?;
    Ok((handle, tokio::spawn(driver)))
}
