//! The options of `demo`.

#![expect(missing_docs, reason = "clap would show a doc comment as help")]

use clap::{Args, value_parser};

#[derive(Args, Clone, Debug)]
pub struct DemoOptions {
    /// Number of members, 2 to 50.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u8).range(2..=50))]
    pub(crate) members: u8,

    /// Print line by line instead of redrawing. This is the default if stdout is not a terminal.
    #[arg(long)]
    pub(crate) plain: bool,
}
