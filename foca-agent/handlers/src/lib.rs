//! The agent's event handlers: shell commands that run on membership changes, user events and
//! queries.
//!
//! Start with [`spec::Handler`], which is one handler as the operator wrote it.
//! [`running::Handlers`] runs them beside a node.
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), allow(dead_code, reason = "only Unix uses all of it"))]

#[cfg_attr(not(unix), path = "running/unsupported.rs")]
pub mod running;
pub mod spec;
