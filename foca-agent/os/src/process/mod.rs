//! Child processes: starting, signalling and reaping them.

pub mod forwarder;
pub mod group;
pub mod launch;
pub mod reaper;
