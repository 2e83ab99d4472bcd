//! Child processes: starting, signalling and reaping them.

pub(crate) mod forwarder;
pub(crate) mod group;
pub(crate) mod guarded;
pub(crate) mod launch;
pub(crate) mod reaper;
