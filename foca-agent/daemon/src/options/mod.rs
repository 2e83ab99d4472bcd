//! Command-line and config file parsing.

pub(crate) mod args;
#[cfg(unix)]
pub(crate) mod client_args;
pub(crate) mod config_file;
pub(crate) mod effective_settings;
pub(crate) mod handler_spec;
pub(crate) mod run_args;
#[cfg(unix)]
pub(crate) mod standby;
pub(crate) mod tuning;
#[cfg(any(test, not(unix)))]
pub(crate) mod unix_only;
