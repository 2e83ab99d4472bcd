#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod address;
mod answering;
mod arguments;
mod check;
mod cli;
#[cfg(unix)]
mod client;
mod company;
mod config_file;
#[cfg(unix)]
mod control;
mod demo;
mod doors;
mod failure;
mod files;
#[cfg(unix)]
mod filter_check;
mod forgetting;
#[cfg(unix)]
mod handlers;
mod keeper;
mod keys;
mod logging;
mod member;
mod members_json;
mod names;
mod notify;
mod own_tags;
mod place;
mod program;
mod reload;
mod replaced_file;
mod report;
mod rotation;
mod run;
mod sealing;
mod secret;
mod settings;
mod signals;
mod startup;
mod state;
mod state_file;
mod status;
mod stdout;
mod tags;
mod tasks;
#[cfg(test)]
mod test_input;
mod text_file;
#[cfg_attr(
    not(unix),
    expect(
        dead_code,
        reason = "only commands and handlers have more than log lines"
    )
)]
mod time;
mod web;

pub use cli::{Cli, Command, DemoOptions, MEMBERS_MAX, MEMBERS_MIN, Profile, RunOptions};
pub use demo::demo;
pub use failure::Failure;
pub use logging::{log_if_asked, log_to_stderr};
pub use program::program;
pub use run::{LEAVE_TIME_MAX, run};
pub use signals::Signal;
