//! Socket binding and node startup.

use std::io;
use std::net::SocketAddr;
use std::thread::{self, JoinHandle};

use foca_runtime::io::{Io, Transport, TransportIo, bind_udp, enable_icmp_errors};
use foca_runtime::protocol::{Broadcasts, Codec};
use foca_runtime::{Addressable, Endpoint, Handle, NodeConfig, Peer, start};

use crate::{SmolIo, SmolTime};

/// Binds a UDP socket. With port 0 the OS assigns a port; see [`SmolIo::local_addr`].
///
/// Peers send to the address in the node's identity, which differs from the bind address behind NAT
/// or when binding to a wildcard address.
///
/// # Errors
///
/// Fails if the address cannot be bound.
pub fn bind(addr: SocketAddr) -> io::Result<SmolIo> {
    let socket = bind_udp(addr)?;
    enable_icmp_errors(&socket);
    SmolIo::new(socket)
}

/// Spawns a node on a dedicated thread, so that slow application tasks cannot delay its acks.
///
/// `io` comes from [`bind`] or [`bind_transports`](crate::bind_transports).
///
/// To use your own executor instead, spawn the driver that [`start`](foca_runtime::start) returns.
///
/// The thread returns `Ok` after [`Handle::leave_gracefully`] or [`Handle::stop`], and an error
/// if the socket fails. Dropping the [`JoinHandle`] leaves it running.
///
/// # Errors
///
/// Fails if the configuration is invalid, or if the thread cannot be spawned.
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
    let (handle, driver) = start(config, io)?;
    let thread = thread::Builder::new().name("foca".to_owned());
    Ok((handle, thread.spawn(|| async_io::block_on(driver))?))
}

/// Spawns a node on a custom [`Transport`]. Otherwise the same as [`spawn`].
///
/// # Errors
///
/// Fails if the configuration is invalid, or if the thread cannot be spawned.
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
    let (handle, driver) = start(config, TransportIo::new(transport, SmolTime::new()))?;
    let thread = thread::Builder::new().name("foca".to_owned());
    Ok((handle, thread.spawn(|| async_io::block_on(driver))?))
}
