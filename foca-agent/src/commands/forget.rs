//! `foca-agent forget`: removal of failed or departed members from all member lists.

use serde::Deserialize;
use serde_json::json;

use crate::Failure;
use crate::cli::client_args::ForgetOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::{note, print_json};
use crate::client::responses::Who;
use crate::client::selector::Words;
use crate::util::names::with_name;

#[derive(Deserialize)]
struct Forgot {
    listed: bool,
    /// Absent in responses from 0.1.0 agents.
    #[serde(default)]
    members: Vec<Who>,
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
    let agent = Agent::find(&options.asked)?;
    let response = agent.text("POST /v1/forget", &body.to_string())?;
    if options.asked.json {
        print_json(&response)?;
    }
    let Forgot { listed, members } = parse(&response)?;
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
