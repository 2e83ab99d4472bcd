//! What the agent's daemon and its clients must agree on: where the control socket is, what goes
//! through it, and the rules for names, tags and secrets.
//!
//! Start with [`responses`]. [`status`], [`keys`] and [`forget`] have the built-in queries and events
//! that agents send each other. Their formats must stay compatible with the last release.
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), allow(dead_code, reason = "only Unix uses all of it"))]

pub mod address;
#[cfg(unix)]
pub mod connect;
#[cfg(unix)]
pub mod directory;
pub mod election;
pub mod forget;
pub mod keys;
pub mod member_names;
pub mod member_ref;
#[cfg(unix)]
pub mod pid_link;
pub mod reserved_names;
pub mod responses;
pub mod secret_source;
pub mod status;
pub mod tag;
