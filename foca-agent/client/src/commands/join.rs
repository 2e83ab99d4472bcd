//! `foca-agent join`: new seeds for a running agent.

use foca_agent_api::address::normalize;
use foca_agent_api::responses::{JoinResponse, JoinStatus, SeedReport};
use foca_agent_os::error::Failure;
use serde_json::json;

use crate::connection::{Agent, parse};
use crate::options::JoinOptions;
use crate::output::{print_json, print_text};

/// Number of seeds per request. One takes up to 8 s, well within the client's timeout.
const BATCH_LEN: usize = 64;

/// Adds seeds to the agent.
pub fn join(options: &JoinOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    // The agent checks too, but only this check yields the exit codes of `run`.
    if let Ok(own) = agent.info()?.addr.parse() {
        for seed in &options.seeds {
            normalize(seed, own)?;
        }
    }

    let mut seeds = Vec::new();
    for (index, batch) in options.seeds.chunks(BATCH_LEN).enumerate() {
        // The agent refuses too many seeds, and must do so before it has added any.
        let body = match &options.seeds[index * BATCH_LEN + batch.len()..] {
            [] => json!({"seeds": batch}).to_string(),
            later => json!({"seeds": batch, "later": later}).to_string(),
        };
        let response: JoinResponse = parse(&agent.request_text("POST /v1/join", &body)?)?;
        if !options.client.json {
            print_text(&String::from_iter(response.seeds.iter().map(describe)))?;
        }
        seeds.extend(response.seeds);
    }
    if options.client.json {
        print_json(&format!("{}\n", json!({"seeds": seeds})))?;
    }

    if seeds.iter().any(|seed| seed.status == JoinStatus::Joined) {
        return Ok(());
    }
    let message = if seeds.iter().all(|seed| seed.status == JoinStatus::Local) {
        "an agent cannot join itself; pass the address of another member"
    } else {
        "no seed responded; the agent keeps retrying"
    };
    Err(Failure::Running(message.to_owned()))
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
