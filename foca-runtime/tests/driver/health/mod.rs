//! Metrics and warnings, and recovery from a stall.

mod diagnostics;
mod encryption;
mod liveness;
mod prometheus;
mod slow_network;
mod stalled_poll;
mod stalled_process;
