//! `POST /v1/join`, which adds seeds and reports whether they respond.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use foca_agent_api::address;
use foca_agent_api::responses::{JoinResponse, JoinStatus, SeedReport};
use foca_agent_os::error::Failure;
use foca_http::{Body, Problem, json};
use foca_runtime_tokio::limits::SEEDS_PER_ROUND_MAX;
use foca_runtime_tokio::{Handle, SeedStatus};
use http::Response;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};

use crate::control::lifecycle::stopping;
use crate::control::request::{bad_request, parse_body};
use crate::metrics::JOINS_REFUSED;
use crate::srv;

/// How long a request waits for its seeds to respond, after it has contacted the last.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum total number of seeds that join requests can bring an agent to. The limit exists because
/// the agent retries every seed for as long as it runs.
const SEEDS_MAX: usize = 256;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Time that each contacted seed takes from the pace. A datagram to an absent host of the local
/// subnet waits 3 s for ARP in the socket's send buffer, and about 250 of them block the agent's acks.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(50);

/// Pause before a request contacts its seeds again, in case a datagram was lost.
const REPEAT_INTERVAL: Duration = Duration::from_millis(750);

/// All requests share one pace, because a request outlives its client, and a script's retries add up.
static PACE: Mutex<Pace> = Mutex::const_new(Pace {
    next: None,
    attempts: BTreeMap::new(),
});

struct Pace {
    /// The earliest time for the next batch.
    next: Option<Instant>,
    /// When each seed was last contacted.
    attempts: BTreeMap<String, Instant>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JoinRequest {
    seeds: Vec<String>,
    /// The seeds that the client is going to send next. They only count towards [`SEEDS_MAX`].
    #[serde(default)]
    later: Vec<String>,
}

pub(crate) async fn post_join(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
    let request: JoinRequest = parse_body(body)?;
    let own = handle.identity().socket_addr();
    let all = request.seeds.iter().chain(&request.later);
    let seeds: Result<Vec<String>, _> = all.map(|text| check_seed(text, own)).collect();
    let mut seeds = seeds.map_err(|failure| bad_request("bad_seed", failure.to_string()))?;
    check_count(handle, &seeds)?;
    seeds.truncate(request.seeds.len());

    for seed in &seeds {
        info!("announcing to {seed}");
    }
    contact(handle, &seeds).await?;
    tokio::select! {
        () = sleep(JOIN_TIMEOUT) => {}
        () = wait_until_settled(handle, &seeds) => {}
        Err(problem) = keep_contacting(handle, &seeds) => return Err(problem),
    }
    let seeds = reports(handle, &seeds);
    Ok(json(&JoinResponse { seeds }))
}

/// Adds the seeds in paced batches. The node contacts each batch at once.
async fn contact(handle: &Handle, seeds: &[String]) -> Result<(), Problem> {
    let start = Instant::now();
    for batch in seeds.chunks(SEEDS_PER_ROUND_MAX) {
        let mut pace = PACE.lock().await;
        // The attempts of concurrent requests count too, or each would slow the others down.
        let mut batch = batch.to_vec();
        batch.retain(|seed| pace.attempts.get(seed).is_none_or(|time| *time < start));
        if batch.is_empty() {
            continue;
        }

        sleep_until(pace.next.unwrap_or(start)).await;
        // Concurrent requests may have added seeds since this one was checked.
        check_count(handle, &batch)?;
        let addrs = batch
            .iter()
            .filter_map(|seed| seed.parse::<SocketAddr>().ok());
        let names = batch
            .iter()
            .filter(|seed| seed.parse::<SocketAddr>().is_err());
        handle.add_seeds(addrs).map_err(|_| stopping())?;
        handle.add_seed_names(names).map_err(|_| stopping())?;

        let now = Instant::now();
        pace.next = Some(now + ATTEMPT_INTERVAL * batch.len() as u32);
        pace.attempts
            .extend(batch.into_iter().map(|seed| (seed, now)));
    }
    Ok(())
}

/// Repeats the attempts, unless the node's own rounds reach all its seeds.
async fn keep_contacting(handle: &Handle, seeds: &[String]) -> Result<(), Problem> {
    while handle.seeds().len() > SEEDS_PER_ROUND_MAX {
        sleep(REPEAT_INTERVAL).await;
        contact(handle, &unsettled(handle, seeds)).await?;
    }
    Ok(())
}

async fn wait_until_settled(handle: &Handle, seeds: &[String]) {
    while !unsettled(handle, seeds).is_empty() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the seeds that are neither members nor this agent.
fn unsettled(handle: &Handle, seeds: &[String]) -> Vec<String> {
    let mut reports = reports(handle, seeds);
    reports.retain(|it| !matches!(it.status, JoinStatus::Joined | JoinStatus::Local));
    reports.into_iter().map(|report| report.seed).collect()
}

fn check_count(handle: &Handle, seeds: &[String]) -> Result<(), Problem> {
    let known = handle.seeds();
    let is_new = |seed: &&String| !known.iter().any(|(other, _)| other == *seed);
    let added = seeds.iter().filter(is_new).count();
    if added == 0 || known.len() + added <= SEEDS_MAX {
        return Ok(());
    }
    let noun = if added == 1 { "seed" } else { "seeds" };
    let message = format!(
        "cannot add {added} {noun}: the agent accepts at most {SEEDS_MAX}, and has {}; a restart \
         removes added seeds",
        known.len()
    );
    JOINS_REFUSED.add(1);
    warn!("rejected a join: {message}");
    Err(bad_request("too_many_seeds", message))
}

/// Returns the seed in its canonical form, if this agent can use it. A client cannot check the
/// resolver configuration, because its own may differ.
fn check_seed(text: &str, own: SocketAddr) -> Result<String, Failure> {
    if text.starts_with(address::SRV_PREFIX) {
        srv::check("ADDR", text)?;
    }
    address::normalize(text, own)
}

fn reports(handle: &Handle, seeds: &[String]) -> Vec<SeedReport> {
    let known = handle.seeds();
    let report = |seed: &String| SeedReport {
        seed: seed.clone(),
        status: status(&known, seed),
    };
    seeds.iter().map(report).collect()
}

fn status(known: &[(String, SeedStatus)], seed: &str) -> JoinStatus {
    match known.iter().find(|(other, _)| other == seed) {
        Some((_, SeedStatus::Active)) => JoinStatus::Joined,
        Some((_, SeedStatus::Local)) => JoinStatus::Local,
        Some((_, SeedStatus::Unresolved)) => JoinStatus::Unresolved,
        _ => JoinStatus::NoAnswer,
    }
}

#[cfg(test)]
mod tests {
    use foca_agent_support::alone;

    use super::*;

    #[tokio::test]
    async fn seeds_are_limited() {
        let handle = alone();
        let seeds: Vec<_> = (0..=SEEDS_MAX)
            .map(|number| format!("seed{number}:1"))
            .collect();
        assert!(check_count(&handle, &seeds[1..]).is_ok());
        assert!(check_count(&handle, &seeds).is_err());
    }
}
