#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod cli;
#[cfg(unix)]
mod client;
mod commands;
#[cfg(unix)]
mod control;
mod daemon;
mod error;
mod faults;
#[cfg(unix)]
mod handlers;
mod keyring;
mod logging;
mod metrics;
mod persist;
mod srv;
mod tags;
mod util;

pub use cli::compat::{Cli, Command, DemoOptions, MEMBERS_MAX, MEMBERS_MIN, Profile, RunOptions};
pub use cli::dispatch::program;
pub use commands::demo::demo;
pub use commands::run::run;
pub use daemon::lifecycle::LEAVE_TIME_MAX;
pub use daemon::signals::Signal;
pub use error::Failure;
pub use logging::{log_if_asked, log_to_stderr};
