//! `foca-agent ping`: a check that members respond and agree on the member list.

use std::time::Duration;

use foca_agent_api::member_names::{members, printable};
use foca_agent_api::status::{STATUS, Status};
use foca_agent_os::error::Failure;

use crate::connection::Agent;
use crate::options::PingOptions;
use crate::output::{print_json, print_text};
use crate::responses::Query;
use crate::schema::{Info, Response};

/// Timeout of the status query.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Prints which members respond, and whether they have the same view.
pub fn ping(options: &PingOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    let own = agent.info()?;
    let query = Query::internal(STATUS, &options.selectors, STATUS_TIMEOUT);
    let print = |line: &str, response: &Response| {
        if options.client.json {
            print_json(&format!("{line}\n"))
        } else {
            let summary = describe(response, &own);
            print_text(&format!("{}: {summary}\n", response.member.label()))
        }
    };
    query.send(&agent, print)?.check_responded()
}

fn describe(response: &Response, own: &Info) -> String {
    let time = response.seconds * 1_000.0;
    if response.has_no_queries() {
        return format!("{time:.1} ms, membership only: it does not support queries");
    }
    // An agent never declines or fails a status query.
    if response.is_declined() || response.code.is_some_and(|code| code != 0) {
        return format!("{time:.1} ms, not an agent");
    }
    let Some(text) = &response.output else {
        return response.message.clone().unwrap_or_default();
    };
    let Ok(status) = serde_json::from_str::<Status>(text) else {
        return format!("{time:.1} ms, invalid response");
    };

    let view = if status.view == own.view {
        "same view".to_owned()
    } else {
        format!("other view: {}", members(status.members))
    };
    let mut differences = String::new();
    if let Some((theirs, ours)) = status.tuning.as_ref().zip(own.tuning.as_ref()) {
        let ours = ours.describe();
        for setting in theirs
            .describe()
            .iter()
            .filter(|setting| !ours.contains(setting))
        {
            differences.extend([", other ", setting]);
        }
    }

    format!(
        "{time:.1} ms, version {}, {view}{differences}",
        printable(&status.version)
    )
}
