//! The agent's dealings with the operating system: exit codes, signals, the log, tasks, files and
//! child processes.
//!
//! Start with [`error::Failure`], which every command returns, and which decides the exit code.
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![forbid(unsafe_code)]
#![cfg_attr(not(unix), allow(dead_code, reason = "only Unix uses all of it"))]

pub mod blocking;
pub mod counter;
pub mod error;
pub mod faults;
pub mod file;
pub mod hung_files;
pub mod logging;
pub mod mutex;
pub mod node;
#[cfg(unix)]
pub mod process;
pub mod signals;
pub mod stdout;
pub mod tasks;
pub mod thread;
pub mod time;
