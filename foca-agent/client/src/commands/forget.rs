//! `foca-agent forget`: removal of failed or departed members from all member lists.

use std::thread::sleep;
use std::time::Duration;

use foca_agent_api::member_names::with_name;
use foca_agent_api::member_ref::MemberRef;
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

/// Removes departed members from the lists of all agents. A member that cannot be forgotten fails
/// the command only at the end, because the others may be enough to end a wait.
pub fn forget(options: &ForgetOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    let mut forgotten = Vec::new();
    let mut last_failure = None;
    for body in request_bodies(options, &agent)? {
        match request(&agent, &body) {
            Ok(members) => forgotten.extend(members),
            Err(failure) => {
                if let Some(earlier) = last_failure.replace(failure) {
                    note(format_args!("error: {earlier}"));
                }
            }
        }
        if matches!(last_failure, Some(Failure::NoAgent(_))) {
            break;
        }
        sleep(EVENT_INTERVAL);
    }

    if options.client.json && (last_failure.is_none() || !forgotten.is_empty()) {
        // Strings and numbers always serialise.
        let json = serde_json::to_string(&ForgetResponse::new(forgotten)).unwrap_or_default();
        print_json(&(json + "\n"))?;
    }
    last_failure.map_or(Ok(()), Err)
}

/// Returns one request for the filters, or one for each member in the order given.
fn request_bodies(options: &ForgetOptions, agent: &Agent) -> Result<Vec<Value>, Failure> {
    let selector = Selector::parse(&options.selectors, agent)?;
    let Some(member) = selector.names.first() else {
        let body = json!({"tag": selector.filter_texts(), "state": options.state});
        return Ok(vec![body]);
    };
    if !selector.filters.is_empty() || options.state.is_some() {
        return Err(Failure::Running(format!(
            "a member cannot be combined with filters or --state: run `foca-agent forget {member}` \
             alone, or use a filter such as name=NAME"
        )));
    }

    // A list from a file has line breaks. A comma is no separator, because names can have one.
    let list = options.selectors.join("\n");
    let lines: Vec<_> = list.split(['\r', '\n']).collect();
    let members = if lines.iter().any(|line| trim(line) != *line) {
        agent.all_members()?
    } else {
        Vec::new()
    };

    let mut bodies = Vec::new();
    for line in lines {
        // Unlike an agent, an application can have a name with spaces around it.
        let is_name = members.iter().any(|member| member.name == line);
        let line = if is_name { line } else { trim(line) };
        let body = json!({"member": line});
        if !line.is_empty() && !bodies.contains(&body) {
            bodies.push(body);
        }
    }
    if bodies.is_empty() {
        return Err(Failure::WhichMember(
            "the list of members is empty".to_owned(),
        ));
    }
    Ok(bodies)
}

/// Removes the spaces and the byte order mark that editors leave around a line.
fn trim(line: &str) -> &str {
    line.trim_matches(|char: char| char.is_whitespace() || char == '\u{feff}')
}

/// Sends one request, and returns the members that the agent has forgotten.
fn request(agent: &Agent, body: &Value) -> Result<Vec<MemberRef>, Failure> {
    let response = agent.request_text("POST /v1/forget", &body.to_string())?;
    let ForgetResponse { members, .. } = parse(&response)?;
    for member in &members {
        note(format!("forgot {}", with_name(&member.addr, &member.name)));
    }
    if members.is_empty() {
        // The address may be misspelt.
        note(format!(
            "this agent does not list {}; its peers were asked to forget it",
            body["member"].as_str().unwrap_or_default()
        ));
    }
    Ok(members)
}
