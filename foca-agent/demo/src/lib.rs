//! `foca-agent demo`: a cluster on loopback UDP sockets, in one process.
//!
//! Start with [`demo`], which plays the scenario and draws it.
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![forbid(unsafe_code)]

mod cluster;
mod event_loop;
mod layout;
mod options;
mod row;
mod scenario;
mod style;
mod summary;
mod terminal;
mod timeline;

pub use options::DemoOptions;
pub use scenario::demo;
