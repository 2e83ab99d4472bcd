//! Adapters that run the layers of `foca-runtime` on the simulated network.
//!
//! | Level | Machine | Adds |
//! |---|---|---|
//! | protocol | `foca_core::Foca` | nothing; it implements [`Machine`](crate::Machine) directly |
//! | node | [`foca_runtime::protocol::Node`] | seed retries |
//! | driver | [`DriverMachine`] | the I/O loop, handle commands and the event queue |
//!
//! Use [`Level`] to mix levels in one network.

mod any_machine;
mod driver;
mod node;
mod virtual_io;
mod waker;

pub use any_machine::Level;
pub use driver::{DriverMachine, POLLS_AT_ONCE_MAX};
