//! The simulated network and the helpers that the tests share.

pub(crate) mod blocking_io;
pub(crate) mod mock_io;
pub(crate) mod poll;
pub(crate) mod sim;

pub(crate) use foca_runtime_support::log;
