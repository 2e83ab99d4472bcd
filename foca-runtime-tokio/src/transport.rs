//! Node startup on a custom transport.

use std::io;

use foca_runtime::io::{Transport, TransportIo};
use foca_runtime::protocol::{Broadcasts, Codec};
use foca_runtime::{Addressable, Endpoint, Handle, NodeConfig, start};
use tokio::task::JoinHandle;

use crate::time::TokioTime;

/// Spawns a node on a custom [`Transport`]. Otherwise the same as [`spawn`](crate::spawn).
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
