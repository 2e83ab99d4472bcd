//! `foca-agent tags`: display and update of the agent's tags.

use std::collections::BTreeMap;

use foca_agent_os::error::Failure;
use foca_agent_os::stdout::put;

use crate::connection::{Agent, parse};
use crate::options::TagsOptions;
use crate::output::print_text;

/// Prints or changes the agent's tags.
pub fn tags(options: &TagsOptions) -> Result<(), Failure> {
    let changes: BTreeMap<_, _> = options.tags.iter().cloned().collect();
    let body = serde_json::to_string(&changes).unwrap_or_default();
    let text = Agent::find(&options.client)?.request_text("POST /v1/tags", &body)?;
    if options.client.json {
        return put(&text);
    }
    let tags: BTreeMap<String, String> = parse(&text)?;
    let lines: String = tags
        .iter()
        .map(|(key, value)| format!("{key}={value}\n"))
        .collect();
    print_text(&lines)
}
