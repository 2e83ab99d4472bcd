//! The simulated network and the helpers that the tests share.

pub(crate) mod blocking_io;
pub(crate) mod log;
pub(crate) mod mock_io;
pub(crate) mod poll;
pub(crate) mod sim;
