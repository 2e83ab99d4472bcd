//! `foca-agent event`: user event broadcast.

use std::io;

use foca_http::Filter;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Failure;
use crate::cli::client_args::{Asked, EventOptions, ForgetOptions};
use crate::client::connection::{Agent, parse};
use crate::client::output::{note, print_json, warn};
use crate::client::responses::Who;
use crate::client::selector::Words;
use crate::util::names::with_name;

/// The payload argument that means "read from stdin".
const STDIN: &str = "-";

/// Size limit of a payload on stdin. The agent enforces the exact, lower limit of an event.
const STDIN_BYTES_MAX: u64 = 64 * 1_024;

#[derive(Deserialize)]
struct Forgot {
    listed: bool,
    /// Absent in responses from 0.1.0 agents.
    #[serde(default)]
    members: Vec<Who>,
}

pub(crate) fn event(options: &EventOptions) -> Result<(), Failure> {
    let payload = match &*options.payload {
        STDIN => {
            let text = crate::util::text_file::read_limited(io::stdin(), STDIN_BYTES_MAX)
                .and_then(|bytes| io::read_to_string(&*bytes));
            let text =
                text.map_err(|error| Failure::Running(format!("cannot read stdin: {error}")))?;
            // Strip the newline that `echo` appends.
            text.strip_suffix('\n').unwrap_or(&text).to_owned()
        }
        text => text.to_owned(),
    };
    if looks_like_filter(&options.payload) {
        warn(format!(
            "{:?} is the payload, not a filter: every member receives this event. Use `foca-agent \
             query` to select members, or pass the payload on stdin to silence this warning",
            options.payload
        ));
    }
    let body = json!({"name": options.name, "payload": payload});
    command(&options.asked, "POST /v1/event", &body).map(drop)
}

fn looks_like_filter(payload: &str) -> bool {
    payload.parse::<Filter>().is_ok_and(|filter| {
        let is_key = |char: char| char.is_alphanumeric() || "._-/".contains(char);
        let is_base64 = payload.len().is_multiple_of(4)
            && payload.ends_with('=')
            && payload.contains(|char: char| char.is_ascii_uppercase());
        filter.key().chars().all(is_key) && !is_base64
    })
}

pub(crate) fn forget(options: &ForgetOptions) -> Result<(), Failure> {
    let words = Words::parse(&options.words)?;
    let body = match words.names.first() {
        None => json!({"tag": words.filter_texts(), "state": options.state}),
        Some(member) if options.words.len() == 1 && options.state.is_none() => {
            json!({"member": member})
        }
        Some(member) => {
            return Err(Failure::Running(format!(
                "a member cannot be combined with other members, filters or --state: run \
                 `foca-agent forget {member}` alone, or use a filter such as name=NAME"
            )));
        }
    };
    let Forgot { listed, members } = parse(&command(&options.asked, "POST /v1/forget", &body)?)?;
    for member in members {
        note(format!("forgot {}", with_name(member.addr, &member.name)));
    }
    if !listed {
        // The address may be misspelt.
        note(format!(
            "this agent does not list {}; the others were told to forget it",
            options.words.join(" ")
        ));
    }
    Ok(())
}

/// Sends a request to the agent and returns the response, which is also printed with `--json`.
fn command(asked: &Asked, route: &str, body: &Value) -> Result<String, Failure> {
    let done = Agent::find(asked)?.text(route, &body.to_string())?;
    if asked.json {
        print_json(&done)?;
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_are_told_apart_from_other_payloads() {
        for payload in ["role=web", "role != db", "drain=", "app.io/tier=a"] {
            assert!(looks_like_filter(payload), "{payload}");
        }
        for payload in [
            "",
            "-",
            "v2",
            "YQ==",
            "https://a/?b=c",
            r#"{"a":"b=c"}"#,
            "set a=b",
        ] {
            assert!(!looks_like_filter(payload), "{payload}");
        }
    }
}
