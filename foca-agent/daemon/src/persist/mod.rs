//! The files that the agent writes.

pub(crate) mod atomic_file;
mod backup;
pub mod files;
mod lazy_json;
pub mod local_tags;
pub(crate) mod members_json;
pub(crate) mod snapshot;
pub mod snapshot_load;
pub(crate) mod writer;
