//! Child processes: starting, signalling and reaping them.

pub(crate) mod forwarder;
pub(crate) mod gate;
pub(crate) mod group;
pub(crate) mod guard;
pub(crate) mod launch;
mod procfs;
pub(crate) mod reaper;
pub(crate) mod service;
pub(crate) mod subreaper;
mod tree;
