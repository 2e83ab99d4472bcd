//! The built-in queries and events that agents send to each other.

pub(crate) mod dispatcher;
pub(crate) mod forget;
#[cfg(all(test, unix))]
mod golden;
pub(crate) mod status;
