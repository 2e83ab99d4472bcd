//! The rounds of the driver, and what it shares with the handles.

pub(crate) mod rounds;
pub(crate) mod shared;
pub(crate) mod start;
pub(crate) mod stats;
pub(crate) mod watchdog;
