//! The operator's subcommands of the agent: those that talk to a running agent through its control
//! socket, and [`keys`] and [`secret`], which need none.
//!
//! Start with `commands`, which has one module for each subcommand. They send their requests through
//! `connection::Agent`.
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), allow(dead_code, reason = "only Unix uses all of it"))]

#[cfg(unix)]
pub mod commands;
#[cfg(unix)]
pub mod connection;
#[cfg(unix)]
mod format;
pub mod key_options;
pub mod keys;
#[cfg(unix)]
pub mod options;
#[cfg(unix)]
mod output;
mod passphrase;
#[cfg(unix)]
mod probe_failures;
#[cfg(unix)]
mod responses;
#[cfg(unix)]
pub mod schema;
pub mod secret;
#[cfg(unix)]
mod selector;
#[cfg(any(test, not(unix)))]
pub mod unix_only;
