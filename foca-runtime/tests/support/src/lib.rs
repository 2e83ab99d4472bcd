//! Test utilities that the runtime, its executors, the HTTP service and the agent share.

pub mod log;
pub mod ports;
pub mod skip;
pub mod streams;
pub mod tcp;
