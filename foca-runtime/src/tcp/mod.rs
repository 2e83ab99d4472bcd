//! Datagrams over TCP, for networks that block UDP.
//!
//! Most programs select it with [`Transports`](crate::Transports). Use this module to change the
//! [`Limits`], or to run TCP on another executor or inside a tunnel by implementing [`Network`].
//!
//! Each datagram travels unchanged behind a two-byte, big-endian length. A member reaches its
//! peers only through connections that it has dialled, and reads only from those that it has
//! accepted. A peer's response therefore proves its address, as it does over UDP.
//!
//! A client that cannot accept connections, such as `foca-agent keys` behind a firewall, can use
//! the source address of its connection as its own. It sends one datagram and gets one back, and
//! the connection is closed.

mod counters;
mod dial;
mod dialled_peer;
mod inbound;
mod limits;
mod network;
mod outbound;
mod signal;
pub(crate) mod transport;

pub use crate::io::bind::listen;
pub use crate::tcp::dial::dial;
pub use crate::tcp::limits::Limits;
pub use crate::tcp::network::{Network, Stream};
pub use crate::tcp::transport::Tcp;
