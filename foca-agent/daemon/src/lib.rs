//! The agent's daemon: the node, its options and files, the control socket, and reloads.
//!
//! Start with `run.rs` in `foca-agent`, which assembles these parts. It takes the [`options`], loads
//! the [`startup`] state, starts the [`node`] and the [`background_tasks`], and waits in
//! [`lifecycle`].
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), allow(dead_code, reason = "only Unix uses all of it"))]

pub mod background_tasks;
pub mod bind;
pub mod check;
pub mod context;
#[cfg_attr(not(unix), path = "control/unsupported.rs")]
pub mod control;
pub mod election;
pub mod event_log;
pub mod http;
mod http_extension;
mod join_delay;
pub mod keyring;
pub mod lifecycle;
pub mod listeners;
mod local_address;
mod metrics;
mod near_miss;
pub mod node;
pub mod options;
mod peer_api;
pub mod persist;
mod ready;
mod reload;
mod srv;
pub mod startup;
pub mod systemd;
pub mod tags;
mod unblock;
