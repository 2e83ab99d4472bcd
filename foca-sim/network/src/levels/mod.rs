//! Members as they are deployed, on the same network as the protocol's state machine.
//!
//! | level | machine | adds |
//! |---|---|---|
//! | protocol | `foca_core::Foca` | nothing: it is a [`Machine`](crate::Machine) itself |
//! | node | [`foca_runtime::Node`] | seeds that are tried again |
//! | driver | [`DriverMachine`] | the loop around a socket, commands of handles, the queue of events |
//!
//! [`Level`] holds any of them, for networks that mix them.

mod driver;
mod level;
mod node;
mod virtual_io;
mod waker;

pub use driver::{DriverMachine, POLLS_AT_ONCE_MAX};
pub use level::Level;
