//! `foca-agent wait`: polling until enough members are alive or the agent is ready.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::Failure;
use crate::cli::client_args::WaitOptions;
use crate::client::connection::Agent;
use crate::client::selector::Selector;

/// Interval between requests to the agent.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Timeout for the agent's first response, because it may still be starting.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn wait(options: &WaitOptions) -> Result<(), Failure> {
    let start = Instant::now();
    let mut has_responded = false;
    loop {
        let missing = match check_condition(options, start) {
            Ok(None) => return Ok(()),
            Ok(Some(missing)) => {
                has_responded = true;
                missing
            }
            Err(Failure::NoAgent(reason))
                if !has_responded && start.elapsed() < STARTUP_TIMEOUT =>
            {
                reason
            }
            Err(failure) => return Err(failure),
        };
        if options.timeout.is_some_and(|time| start.elapsed() >= time) {
            return Err(match has_responded {
                true => Failure::TimeOver(missing),
                false => Failure::NoAgent(missing),
            });
        }
        sleep(POLL_INTERVAL);
    }
}

/// Checks the wait condition once. Returns the reason if it is not met yet.
fn check_condition(options: &WaitOptions, start: Instant) -> Result<Option<String>, Failure> {
    let mut agent = Agent::find(&options.client)?;
    if let Some(timeout) = options.timeout {
        agent = agent.with_timeout(timeout.saturating_sub(start.elapsed()));
    }
    let (count, args) = match options.selectors.split_first() {
        None => return Ok(agent.info()?.not_ready),
        Some((first, rest)) => match first.parse() {
            Ok(count) => (count, rest),
            Err(_) => (1, &options.selectors[..]),
        },
    };
    let selector = Selector::parse(args)?;
    let members = agent.fetch_members(&selector.route("/v1/members", &[("state", "alive")]))?;
    let alive = members
        .iter()
        .filter(|member| selector.matches_name(&member.name, &member.addr))
        .count();
    Ok((alive < count).then(|| format!("{alive} of {count} members are alive")))
}
