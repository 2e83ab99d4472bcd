//! `foca-agent join`: new seeds for a running agent.

use serde_json::json;

use crate::Failure;
use crate::cli::client_args::JoinOptions;
use crate::client::connection::{Agent, parse};
use crate::client::output::{print_json, print_text};
use crate::control::join::{JoinResponse, JoinStatus, SeedReport, normalize};

pub(crate) fn join(options: &JoinOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    // The agent checks too, but only this check yields the exit codes of `run`.
    if let Ok(own) = agent.info()?.addr.parse() {
        for seed in &options.seeds {
            normalize(seed, own)?;
        }
    }
    let body = json!({"seeds": options.seeds}).to_string();
    let text = agent.request_text("POST /v1/join", &body)?;
    let JoinResponse { seeds } = parse(&text)?;
    match options.client.json {
        true => print_json(&text)?,
        false => print_text(&String::from_iter(seeds.iter().map(describe)))?,
    }
    match seeds.iter().any(|seed| seed.status == JoinStatus::Joined) {
        true => Ok(()),
        false if seeds.iter().all(|seed| seed.status == JoinStatus::Local) => {
            Err(Failure::Running(
                "an agent cannot join itself; pass the address of another member".to_owned(),
            ))
        }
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
            "no answer: out of reach, or another port, secret, --cluster or --transport"
        }
    };
    format!("{}: {status}\n", report.seed)
}
