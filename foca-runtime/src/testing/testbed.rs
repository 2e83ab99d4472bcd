//! The interface of the conformance suite for transports with any address type.

use std::io;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::io::adapter::Io;
use crate::{Addressable, Endpoint};

/// An executor, a transport and an identity under test, for
/// [`transport_conformance!`](crate::transport_conformance). Every
/// [`Shell`](crate::testing::Shell) is one.
///
/// `spawn`, `sleep` and `block_on` have the same contracts as in `Shell`.
// Not re-exported beside `Shell`, because a glob import would make those calls ambiguous.
pub trait Testbed {
    /// The identity of a node. It is encoded with [`PostcardCodec`](crate::PostcardCodec).
    type Id: Addressable<Addr: Serialize + DeserializeOwned + Send + Sync>
        + Serialize
        + DeserializeOwned
        + Send
        + Sync
        + 'static;

    /// The transport and timer, usually a [`TransportIo`](crate::io::TransportIo).
    type Io: Io<Endpoint<Self::Id>> + Unpin + Send + 'static;

    /// Opens a transport at a new address, and returns it with the identity of its node. It must be
    /// able to reach all others of this testbed. A scenario opens at most [`NODES_MAX`], within
    /// [`block_on`](Self::block_on).
    fn open(&self) -> (Self::Io, Self::Id);

    /// Delivers arbitrary bytes to the node at `to` as one datagram, which may be empty.
    ///
    /// # Errors
    ///
    /// Returns the error of the transport.
    fn inject(&self, datagram: &[u8], to: Endpoint<Self::Id>) -> io::Result<()>;

    /// Spawns a future.
    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static);

    /// Sleeps for `duration`.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Runs a future to completion on the current thread.
    fn block_on<T>(&self, future: impl Future<Output = T>) -> T;
}

/// Maximum number of transports that one scenario opens.
pub const NODES_MAX: usize = 4;
