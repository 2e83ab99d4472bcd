//! Elections, periodic jobs and shards, which are optional and build on membership.
//!
//! This folder has their decisions, and does no I/O. `engine/coordination/` feeds it and carries
//! out its actions, and `handle/coordination/` has its public types. No other code may use it,
//! which `ci/lint/imports.py` checks.

pub(crate) mod election;
pub(crate) mod jobs;
pub(crate) mod shards;
