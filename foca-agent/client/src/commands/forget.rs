//! `foca-agent forget`: removal of failed or departed members from all member lists.

use std::thread::sleep;
use std::time::Duration;

use foca_agent_api::member_names::with_name;
use foca_agent_api::responses::ForgetResponse;
use foca_agent_os::error::Failure;
use serde_json::{Value, json};

use crate::connection::{Agent, parse};
use crate::options::ForgetOptions;
use crate::output::{note, print_json};
use crate::selector::Selector;

/// The pause after each member. Each takes up to two events, and a cluster with `wan` accepts about
/// 50 a second.
const EVENT_INTERVAL: Duration = Duration::from_millis(40);

/// Removes departed members from the lists of all agents.
pub fn forget(options: &ForgetOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    let selector = Selector::parse(&options.selectors, &agent)?;
    let Some(member) = selector.names.first() else {
        let body = json!({"tag": selector.filter_texts(), "state": options.state});
        return request(&agent, options, &body);
    };
    if !selector.filters.is_empty() || options.state.is_some() {
        return Err(Failure::Running(format!(
            "a member cannot be combined with filters or --state: run `foca-agent forget {member}` \
             alone, or use a filter such as name=NAME"
        )));
    }

    for member in &selector.names {
        request(&agent, options, &json!({"member": member}))?;
        sleep(EVENT_INTERVAL);
    }
    Ok(())
}

fn request(agent: &Agent, options: &ForgetOptions, body: &Value) -> Result<(), Failure> {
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
            body["member"].as_str().unwrap_or_default()
        ));
    }
    Ok(())
}
