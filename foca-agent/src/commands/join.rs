//! `foca-agent join`: new seeds for a running agent.

use serde_json::json;

use crate::Failure;
use crate::cli::client_args::JoinOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::{print_json, print_text};
use crate::control::join::{JoinResponse, JoinStatus, SeedReport};

pub(crate) fn join(options: &JoinOptions) -> Result<(), Failure> {
    let body = json!({"seeds": options.seeds}).to_string();
    let text = Agent::find(&options.client)?.request_text("POST /v1/join", &body)?;
    let JoinResponse { seeds } = parse(&text)?;
    match options.client.json {
        true => print_json(&text)?,
        false => print_text(&String::from_iter(seeds.iter().map(describe)))?,
    }
    match seeds.iter().any(|seed| seed.status == JoinStatus::Joined) {
        true => Ok(()),
        false => Err(Failure::Running(
            "no seed responded; the agent keeps retrying".to_owned(),
        )),
    }
}

fn describe(report: &SeedReport) -> String {
    let status = match report.status {
        JoinStatus::Joined => "joined",
        JoinStatus::Local => "this agent itself",
        JoinStatus::Unresolved => "the name has no usable address",
        JoinStatus::NoAnswer => {
            "no answer: out of reach, or another secret, --cluster or --transport"
        }
    };
    format!("{}: {status}\n", report.seed)
}
