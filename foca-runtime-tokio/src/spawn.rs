//! Binds a socket and starts a member.

use std::io;
use std::net::SocketAddr;

use foca_runtime::{Broadcasts, Codec, Handle, NodeConfig, Peer, bind_udp, hear_refusals, start};
use tokio::task::JoinHandle;

use crate::TokioIo;
use crate::socket::current_runtime;

/// Binds a UDP socket. Port 0 lets the system choose; [`TokioIo::local_addr`] returns its choice.
///
/// Other members use the address of the identity instead. It differs behind address translation, or
/// if the socket is bound to all addresses of the host.
///
/// # Errors
///
/// Errors of the system, and a call outside a tokio runtime.
///
/// # Panics
///
/// If the runtime was built without I/O or time.
pub fn bind(addr: SocketAddr) -> io::Result<TokioIo> {
    let socket = bind_udp(addr)?;
    hear_refusals(&socket);
    TokioIo::new(socket)
}

/// Starts a member on the current tokio runtime.
///
/// Its task ends after [`Handle::shut_down`] or [`Handle::stop`], or when the socket fails, and its
/// result says which. Aborting the task ends the member without a goodbye. Dropping the
/// [`JoinHandle`] leaves it running.
///
/// # Errors
///
/// If the configuration is invalid, or it is called outside a tokio runtime.
#[expect(
    clippy::type_complexity,
    reason = "the pair is taken apart where it is received"
)]
pub fn spawn<I, C, B>(
    io: TokioIo,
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
