//! The subcommands that talk to a running agent.

pub(crate) mod event;
pub(crate) mod forget;
pub(crate) mod info;
pub(crate) mod info_member;
pub(crate) mod join;
pub(crate) mod keys_cluster;
pub(crate) mod lead;
pub(crate) mod leave;
pub(crate) mod log;
pub(crate) mod members;
pub(crate) mod ping;
pub(crate) mod query;
pub(crate) mod reload;
pub(crate) mod tags;
pub(crate) mod wait;
