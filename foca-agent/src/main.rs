//! The `foca-agent` binary.

#![forbid(unsafe_code)]

use std::process::ExitCode;

fn main() -> ExitCode {
    foca_agent::program()
}
