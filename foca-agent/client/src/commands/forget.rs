//! `foca-agent forget`: removal of failed or departed members from all member lists.

use foca_agent_api::member_names::with_name;
use foca_agent_api::responses::ForgetResponse;
use foca_agent_os::error::Failure;
use serde_json::json;

use crate::connection::{Agent, parse};
use crate::options::ForgetOptions;
use crate::output::{note, print_json};
use crate::selector::Selector;

/// Removes departed members from the lists of all agents.
pub fn forget(options: &ForgetOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    let selector = Selector::parse(&options.selectors, &agent)?;
    let body = match selector.names.first() {
        None => json!({"tag": selector.filter_texts(), "state": options.state}),
        Some(member) if options.selectors.len() == 1 && options.state.is_none() => {
            json!({"member": member})
        }
        Some(member) => {
            return Err(Failure::Running(format!(
                "a member cannot be combined with other members, filters or --state: run \
                 `foca-agent forget {member}` alone, or use a filter such as name=NAME"
            )));
        }
    };

    let response = agent.request_text("POST /v1/forget", &body.to_string())?;
    if options.client.json {
        print_json(&response)?;
    }

    let ForgetResponse {
        listed, members, ..
    } = parse(&response)?;
    for member in members {
        note(format!("forgot {}", with_name(member.addr, &member.name)));
    }
    if !listed {
        // The address may be misspelt.
        note(format!(
            "this agent does not list {}; its peers were asked to forget it",
            options.selectors.join(" ")
        ));
    }
    Ok(())
}
