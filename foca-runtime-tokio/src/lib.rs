#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod join;
mod socket;
mod spawn;
mod tcp_network;
mod time;
mod transport;

#[doc(inline)]
pub use foca_runtime::*;
pub use join::join;
pub use socket::TokioIo;
pub use spawn::{bind, spawn};
pub use tcp_network::{TokioNetwork, TokioSockets, TokioStream, bind_transports, register};
pub use time::TokioTime;
pub use transport::spawn_transport;

/// Compiles the examples in `docs/METADATA.md`.
#[cfg(doctest)]
#[doc = include_str!("../../docs/METADATA.md")]
struct MetadataPage;
