//! `foca-agent tags`: display and update of the agent's tags.

use std::collections::BTreeMap;

use crate::Failure;
use crate::cli::client_args::TagsOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::print_text;
use crate::util::stdout::put;

pub(crate) fn tags(options: &TagsOptions) -> Result<(), Failure> {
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
