//! The subcommands that talk to a running agent.

pub mod event;
pub mod forget;
pub mod info;
mod info_member;
pub mod join;
pub mod keys_cluster;
pub mod lead;
pub mod leave;
pub mod log;
pub mod members;
pub mod ping;
pub mod query;
pub mod reload;
pub mod tags;
pub mod wait;
