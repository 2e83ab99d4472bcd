//! `foca-agent event` and `foca-agent forget`: what all members are told.

use std::io::{self, Write as _};

use serde::Deserialize;
use serde_json::{Value, json};

use super::agent::{Agent, parse};
use super::options::{Asked, EventOptions, ForgetOptions};
use crate::Failure;
use crate::stdout::put;

/// Stands for stdin.
const STDIN: &str = "-";

#[derive(Deserialize)]
struct Forgot {
    listed: bool,
}

pub(crate) fn event(options: &EventOptions) -> Result<(), Failure> {
    let payload = match &*options.payload {
        STDIN => {
            let text = io::read_to_string(io::stdin());
            let text =
                text.map_err(|error| Failure::Running(format!("cannot read stdin: {error}")))?;
            // As `echo` ends it.
            text.strip_suffix('\n').unwrap_or(&text).to_owned()
        }
        text => text.to_owned(),
    };
    let body = json!({"name": options.name, "payload": payload});
    command(&options.asked, "POST /v1/event", &body).map(drop)
}

pub(crate) fn forget(options: &ForgetOptions) -> Result<(), Failure> {
    let body = match (&options.words[..], &options.state) {
        ([member], None) if !member.contains('=') => json!({"member": member}),
        (filters, state) => json!({"tag": filters, "state": state}),
    };
    let Forgot { listed } = parse(&command(&options.asked, "POST /v1/forget", &body)?)?;
    if !listed {
        // It can be misspelt. If stderr is closed, nobody wants to know.
        let _ = writeln!(
            io::stderr(),
            "this agent does not list {}; the others were told to forget it",
            options.words.join(" ")
        );
    }
    Ok(())
}

/// Sends a command, and prints the answer for programs.
fn command(asked: &Asked, route: &str, body: &Value) -> Result<String, Failure> {
    let done = Agent::find(asked)?.text(route, &body.to_string())?;
    if asked.json {
        put(&done)?;
    }
    Ok(done)
}
