//! `foca-agent wait`: polling until enough members are alive or the agent is ready.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::Deserialize;

use crate::Failure;
use crate::cli::client_args::WaitOptions;
use crate::client::connection::{Agent, parse};
use crate::client::selector::Words;
use crate::commands::members::List;

/// Interval between requests to the agent.
const PAUSE: Duration = Duration::from_millis(200);

/// Timeout for the agent's first response, because it may still be starting.
const START_TIME_MAX: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Info {
    not_ready: Option<String>,
}

pub(crate) fn wait(options: &WaitOptions) -> Result<(), Failure> {
    let (start, mut has_answered) = (Instant::now(), false);
    loop {
        let missing = match look(options, start) {
            Ok(None) => return Ok(()),
            Ok(Some(missing)) => {
                has_answered = true;
                missing
            }
            Err(Failure::NoAgent(why)) if !has_answered && start.elapsed() < START_TIME_MAX => why,
            Err(failure) => return Err(failure),
        };
        if options.timeout.is_some_and(|time| start.elapsed() >= time) {
            return Err(match has_answered {
                true => Failure::TimeOver(missing),
                false => Failure::NoAgent(missing),
            });
        }
        sleep(PAUSE);
    }
}

/// Checks the wait condition once. Returns the reason if it is not met yet.
fn look(options: &WaitOptions, start: Instant) -> Result<Option<String>, Failure> {
    let mut agent = Agent::find(&options.asked)?;
    if let Some(timeout) = options.timeout {
        agent = agent.patient(timeout.saturating_sub(start.elapsed()));
    }
    let (count, words) = match options.words.split_first() {
        None => {
            let info: Info = parse(&agent.text("GET /v1/info", "")?)?;
            return Ok(info.not_ready);
        }
        Some((first, rest)) => match first.parse() {
            Ok(count) => (count, rest),
            Err(_) => (1, &options.words[..]),
        },
    };
    let words = Words::parse(words)?;
    let text = agent.text(&words.route("/v1/members", &[("state", "alive")]), "")?;
    let List { members } = parse(&text)?;
    let alive = members
        .iter()
        .filter(|it| words.choose(&it.name, &it.addr))
        .count();
    Ok((alive < count).then(|| format!("{alive} of {count} members are alive")))
}
