//! Hidden stand-ins for the commands and options that need Unix, so that using one gives a clear
//! error.

use std::ffi::OsString;

use clap::Args;

use crate::Failure;

/// The client commands other than `members`.
pub(crate) const COMMANDS: [&str; 13] = [
    "log", "info", "ping", "query", "event", "forget", "tags", "wait", "lead", "join", "leave",
    "reload", "standby",
];

#[derive(Args, Debug)]
pub(crate) struct ClientOptions {
    #[arg(allow_hyphen_values = true, hide = true)]
    ignored: Vec<OsString>,
}

pub(crate) fn client_failure() -> Failure {
    let problem = "this command needs a control socket, which is not supported on Windows; run it \
                   on a Linux or macOS member, or start the agent with --http";
    Failure::NoAgent(problem.to_owned())
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct UnixOptions {
    #[arg(long, hide = true, value_name = "PATH", value_parser = parse_control)]
    control: Option<()>,

    #[arg(long, hide = true, value_name = "COMMAND", value_parser = parse_handler)]
    handler: Vec<()>,
}

fn parse_control(path: &str) -> Result<(), &'static str> {
    match path {
        "none" => Ok(()),
        _ => Err("control sockets are not supported on Windows"),
    }
}

fn parse_handler(_: &str) -> Result<(), &'static str> {
    Err("handlers are not supported on Windows; watch the file of --members-json instead")
}
