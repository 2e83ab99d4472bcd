#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod socket;
mod spawn;

#[doc(inline)]
pub use foca_runtime::*;
pub use socket::SmolIo;
/// The same function as [`spawn`].
#[doc(no_inline)]
pub use spawn::spawn as spawn_thread;
pub use spawn::{bind, spawn};
