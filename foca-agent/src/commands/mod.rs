//! The subcommands, one per file.

pub(crate) mod check;
pub(crate) mod completions;
pub(crate) mod demo;
#[cfg(unix)]
pub(crate) mod event;
#[cfg(unix)]
pub(crate) mod forget;
#[cfg(unix)]
pub(crate) mod info;
#[cfg(unix)]
pub(crate) mod info_member;
#[cfg(unix)]
pub(crate) mod join;
pub(crate) mod keys;
#[cfg(unix)]
pub(crate) mod keys_cluster;
#[cfg(unix)]
pub(crate) mod lead;
#[cfg(unix)]
pub(crate) mod leave;
#[cfg(unix)]
pub(crate) mod log;
pub(crate) mod man;
#[cfg(unix)]
pub(crate) mod members;
#[cfg(unix)]
pub(crate) mod ping;
#[cfg(unix)]
pub(crate) mod query;
#[cfg(unix)]
pub(crate) mod reload;
pub(crate) mod run;
#[cfg(unix)]
pub(crate) mod standby;
#[cfg(unix)]
pub(crate) mod tags;
#[cfg(unix)]
pub(crate) mod wait;
