#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod join;
mod socket;
mod spawn;
mod tcp_network;
mod time;

#[doc(inline)]
pub use foca_runtime::*;
pub use join::join;
pub use socket::SmolIo;
/// The same function as [`spawn`].
#[doc(no_inline)]
pub use spawn::spawn as spawn_thread;
pub use spawn::{bind, spawn, spawn_transport};
pub use tcp_network::{SmolNetwork, SmolSockets, SmolStream, bind_transports, register};
pub use time::SmolTime;
