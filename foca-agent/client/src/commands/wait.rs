//! `foca-agent wait`: polling until enough members are alive or the agent is ready.

use std::thread::sleep;
use std::time::{Duration, Instant};

use foca_agent_os::error::Failure;

use crate::connection::Agent;
use crate::options::WaitOptions;
use crate::output::warn;
use crate::selector::{Selector, reject_split_filter};

/// Interval between requests to the agent.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long to keep retrying until the agent first responds, because it may still be starting.
/// With `--timeout`, retries continue after this, with a warning.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for the tags of pending members once the count is reached. It is short because
/// a member without metadata stays pending for 15 s.
const TAGS_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until the agent is ready, or until enough members are alive.
pub fn wait(options: &WaitOptions) -> Result<(), Failure> {
    Selector::warn_about_conflict(&options.selectors);
    let start = Instant::now();
    let mut has_responded = false;
    let mut has_warned = false;
    loop {
        let missing = match check_condition(options, start) {
            Ok(None) => return Ok(()),
            Ok(Some(missing)) => {
                has_responded = true;
                missing
            }
            // The agent may still be starting.
            Err(Failure::NoAgent(reason))
                if !has_responded && start.elapsed() < STARTUP_TIMEOUT =>
            {
                reason
            }
            Err(Failure::NoAgent(reason)) if options.timeout.is_some() => {
                if !has_warned && !time_left(options, start).is_zero() {
                    warn(format_args!("{reason}; retrying until the timeout"));
                    has_warned = true;
                }
                reason
            }
            Err(failure) => return Err(failure),
        };

        if time_left(options, start).is_zero() {
            return Err(if has_responded {
                Failure::TimeOver(missing)
            } else {
                Failure::NoAgent(missing)
            });
        }
        sleep(POLL_INTERVAL);
    }
}

fn time_left(options: &WaitOptions, start: Instant) -> Duration {
    let timeout = options.timeout.unwrap_or(Duration::MAX);
    timeout.saturating_sub(start.elapsed())
}

/// Checks once whether the awaited condition holds. Returns `None` if it does, and otherwise a
/// description of what is missing.
fn check_condition(options: &WaitOptions, start: Instant) -> Result<Option<String>, Failure> {
    let mut agent = Agent::find(&options.client)?;
    if options.timeout.is_some() {
        agent = agent.with_timeout(time_left(options, start));
    }

    let (count, args) = match options.selectors.split_first() {
        None => return Ok(agent.info()?.not_ready),
        Some((first, rest)) => match first.parse() {
            Ok(count) => (count, rest),
            Err(_) => (1, &options.selectors[..]),
        },
    };

    let selector = Selector::parse(args, &agent)?;
    let members = agent.fetch_members(&selector.route("/v1/members", &[("state", "alive")]))?;
    let alive = members
        .iter()
        .filter(|member| selector.matches_name(&member.name, &member.addr))
        .count();
    if alive < count {
        let message = format!("{alive} of {count} members are alive");
        // Only the last message is shown, and the full list is large.
        if members.is_empty() && time_left(options, start) <= POLL_INTERVAL {
            return Ok(Some(
                selector.explain_no_match(&message, &agent.all_members()?),
            ));
        }
        return Ok(Some(message));
    }

    wait_for_tags(&agent, TAGS_TIMEOUT.min(time_left(options, start)));
    // Check the filters last, because tags may still be arriving during the wait.
    if !selector.filters.is_empty() {
        let members = agent.current_members()?;
        reject_split_filter(args, &members)?;
        let findings = selector.check_filters(&members);
        if let Some(error) = findings.iter().find(|finding| finding.is_error()) {
            return Err(Failure::Running(error.to_string()));
        }
    }
    Ok(None)
}

/// Waits while any member is pending, for at most `timeout`. An error only ends the wait, because
/// the count has been reached.
fn wait_for_tags(agent: &Agent, timeout: Duration) {
    let start = Instant::now();
    let agent = agent.with_timeout(timeout);
    while start.elapsed() < timeout
        && let Ok(members) = agent.current_members()
        && members.iter().any(|member| member.pending)
    {
        sleep(POLL_INTERVAL.min(timeout.saturating_sub(start.elapsed())));
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::os::unix::net::UnixListener;
    use std::thread;

    use super::*;
    use crate::options::ClientOptions;

    const MEMBERS: &str = r#"{"members":[{"addr":"10.0.0.1:7946","generation":0,"name":"db",
        "state":"alive","since":0,"tags":{"role":"db"}}]}"#;

    #[test]
    fn mistaken_filters_do_not_satisfy_the_wait() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("agent.sock");
        let listener = UnixListener::bind(&path).expect("a socket");
        thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let mut head = BufReader::new(&client).lines().map_while(Result::ok);
                assert!(head.any(|line| line.is_empty()), "incomplete request");
                // The client may have timed out.
                let _ = write!(client, "HTTP/1.0 200 OK\r\n\r\n{MEMBERS}");
            }
        });
        let results = ["1 rol!=db", "state!=alive", "role!= db", "drain!=kernel"].map(|args| {
            let options = WaitOptions {
                selectors: args.split(' ').map(str::to_owned).collect(),
                timeout: Some(Duration::from_secs(10)),
                client: ClientOptions {
                    agent: Some(path.clone()),
                    json: false,
                },
            };
            wait(&options).map_err(|failure| failure.exit_code())
        });
        assert_eq!(results, [Err(1), Err(1), Err(1), Ok(())]);
    }
}
