//! Node startup on a custom transport.

use std::io;
use std::thread::{self, JoinHandle};

use foca_runtime::io::{Transport, TransportIo};
use foca_runtime::protocol::{Broadcasts, Codec};
use foca_runtime::{Addressable, Endpoint, Handle, NodeConfig, start};

use crate::time::SmolTime;

/// Spawns a node on a custom [`Transport`]. Otherwise the same as [`spawn`](crate::spawn).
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
