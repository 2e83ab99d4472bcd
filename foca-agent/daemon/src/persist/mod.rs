//! The files that the agent writes.

pub(crate) mod atomic_file;
mod backup;
pub(crate) mod files;
mod lazy_json;
pub(crate) mod local_tags;
pub(crate) mod members_json;
pub(crate) mod snapshot;
pub(crate) mod snapshot_load;
pub(crate) mod writer;
