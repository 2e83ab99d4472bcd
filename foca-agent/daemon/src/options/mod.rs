//! The options of `run`, from the command line and the config file.

pub(crate) mod config_file;
pub(crate) mod effective_settings;
pub mod parse;
pub mod run_args;
pub(crate) mod tuning;
#[cfg(any(test, not(unix)))]
pub(crate) mod unix_options;
