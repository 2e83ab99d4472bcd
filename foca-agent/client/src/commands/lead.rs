//! `foca-agent lead`: running a command only on the leader.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, BufRead as _};
use std::os::unix::process::CommandExt as _;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use foca_agent_api::election::{LEADING, TAG};
use foca_agent_os::error::Failure;
use foca_agent_os::process::forwarder::{Forwarder, terminal_delivers};
use foca_agent_os::process::launch::{exit_code, launch, report_failed_start};
use foca_agent_os::time;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::connection::{Agent, parse};
use crate::options::{ClientOptions, LeadOptions};
use crate::output::warn;
use crate::schema::Response;

/// Interval between requests to the agent.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long to wait for a leader. It is shorter than cron's minute, so that calls do not pile up.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long to wait for a candidate to say whether it leads. Queries allow no shorter time.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the agent keeps leading after a failed command has started.
const LEAD_AT_LEAST: Duration = Duration::from_secs(2);

/// The time before and after each full minute in which the hosts start their crontab lines. It
/// reaches further after it, because Debian's cron starts a second late, and a busy host later.
const BEFORE_MINUTE: Duration = Duration::from_secs(2);
const AFTER_MINUTE: Duration = Duration::from_secs(6);

/// Runs the command if the agent is the leader, and returns the code to exit with. Without
/// `--step-down`, the command replaces this process.
pub async fn lead(options: &LeadOptions) -> Result<ExitCode, Failure> {
    let agent = Agent::find(&ClientOptions {
        agent: options.agent.clone(),
        json: false,
    })?;
    if !is_leading(&agent, LEADER_TIMEOUT).await? {
        return Ok(ExitCode::SUCCESS);
    }

    if !options.step_down {
        let Err(error) = launch(&options.command, |mut command| {
            Err::<Infallible, _>(command.exec())
        });
        return Ok(ExitCode::from(report_failed_start(
            &options.command,
            &error,
        )));
    }

    // Catch the signals first, so that none can end this process and leave the command running.
    let mut signals = Forwarder::catch().map_err(Failure::catching_signals)?;
    let start = Instant::now();
    let (code, is_stopping) = run(&options.command, &mut signals)
        .await
        .unwrap_or_else(|error| (report_failed_start(&options.command, &error), false));

    // A command that was told to stop says nothing about the health of this host.
    if code != 0 && !is_stopping {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        tokio::select! {
            () = sleep(step_down_delay(start.elapsed(), now.unwrap_or_default())) => {}
            // Stepping down early could repeat the run, so the agent keeps leading.
            _ = signals.caught.recv() => return Ok(ExitCode::from(code)),
        }
        match agent.request_text("POST /v1/step-down", "") {
            Ok(_) => warn(format_args!(
                "the command failed with code {code}, so this host steps down, and all jobs move \
                 to the next one"
            )),
            Err(failure) => warn(format_args!("cannot step down: {failure}")),
        }
    }
    Ok(ExitCode::from(code))
}

/// Waits until there is a leader, and returns whether it is the agent.
async fn is_leading(agent: &Agent, timeout: Duration) -> Result<bool, Failure> {
    let start = Instant::now();
    let mut has_responded = false;
    loop {
        let time_left = timeout.saturating_sub(start.elapsed());
        let info = match agent.with_timeout(time_left).info() {
            // The agent may be restarting.
            Err(Failure::NoAgent(_)) if has_responded && start.elapsed() < timeout => {
                sleep(POLL_INTERVAL).await;
                continue;
            }
            result => result?,
        };
        has_responded = true;

        let Some(election) = info.election else {
            let problem = "the agent runs without --election";
            return Err(Failure::Running(problem.to_owned()));
        };
        // Check the time first. If this host was paused, another may have run the command long ago.
        if start.elapsed() >= timeout {
            return Err(Failure::TimeOver(format!(
                "no leader for {timeout:?}, so the command did not run here; the election {} needs \
                 a quorum of {}{}",
                election.name,
                election.quorum,
                election.describe_wait()
            )));
        }
        if election.leader.is_some() {
            return Ok(election.leading);
        }

        // A new agent reports no leader for the handover delay, even if there is one. Waiting would
        // repeat that leader's run if this agent succeeds it. Older agents do not ask, or each
        // handover would make all candidates query each other.
        let is_new = time::now() - info.started < LEADER_TIMEOUT.as_secs_f64();
        if is_new && peer_leads(agent, &election.name, &info.addr) {
            return Ok(false);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether another candidate confirms that it leads. A failed query confirms nothing.
fn peer_leads(agent: &Agent, election: &str, own_addr: &str) -> bool {
    let query = json!({
        "name": LEADING,
        "tag": [format!("{TAG}={election}")],
        "timeout": QUERY_TIMEOUT.as_secs(),
    });
    let agent = agent.with_timeout(QUERY_TIMEOUT);
    let Ok(body) = agent.request("POST /v1/query", &query.to_string()) else {
        return false;
    };
    body.lines()
        .map_while(|line| parse::<Response>(&line.ok()?).ok())
        .filter(|response| response.member.addr != own_addr)
        .filter_map(|response| parse::<Value>(&response.output?).ok())
        .any(|status| status["leading"] == true)
}

/// Runs a program with its arguments, and passes signals on to it until it exits. Returns its exit
/// code, and whether it was told to stop.
async fn run(command: &[OsString], signals: &mut Forwarder) -> io::Result<(u8, bool)> {
    let mut child = launch(command, |command| {
        tokio::process::Command::from(command).spawn()
    })?;
    let mut is_stopping = false;
    loop {
        let number = tokio::select! {
            status = child.wait() => return Ok((exit_code(status?), is_stopping)),
            Some(number) = signals.caught.recv() => number,
        };
        is_stopping |= matches!(number, Signal::SIGINT | Signal::SIGTERM);
        if let Some(pid) = child.id().map(|id| Pid::from_raw(id.cast_signed()))
            && !terminal_delivers(number, pid)
            && let Err(error) = kill(pid, number)
        {
            warn(format_args!("cannot send {number} to the command: {error}"));
        }
    }
}

/// Returns how long to wait before stepping down, for a command that failed at `unix_time` after it
/// had run for `elapsed`.
///
/// The leader must not change while the hosts are starting a line. If the old leader's cron is the
/// earlier one, the new leader would repeat the run, and otherwise neither would run it. That holds
/// for the failed line, and for those of a later minute: `timeout 1h` fails just as they start.
fn step_down_delay(elapsed: Duration, unix_time: Duration) -> Duration {
    let delay = LEAD_AT_LEAST.saturating_sub(elapsed);
    let time = unix_time + delay + BEFORE_MINUTE;
    let into_window = Duration::new(time.as_secs() % 60, time.subsec_nanos());
    delay + (BEFORE_MINUTE + AFTER_MINUTE).saturating_sub(into_window)
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Write as _};
    use std::os::unix::net::UnixListener;
    use std::thread;

    use super::*;

    #[test]
    fn step_down_avoids_the_start_of_any_line() {
        // The command's duration, the second of the minute at which it fails, and the delay.
        for (elapsed, second, expected) in [
            (0.0, 30.0, 2.0),
            (1.5, 30.0, 0.5),
            (20.0, 30.0, 0.0),
            (0.0, 1.0, 5.0),
            (0.0, 56.5, 9.5),
            (3_600.0, 57.5, 0.0),
            (3_600.0, 58.0, 8.0),
            (3_600.0, 1.0, 5.0),
            (3_600.0, 6.0, 0.0),
        ] {
            let unix_time = Duration::from_secs_f64(1_800_000_000.0 + second);
            let delay = step_down_delay(Duration::from_secs_f64(elapsed), unix_time);
            assert_eq!(delay.as_secs_f64(), expected, "{elapsed} s, at {second}");
        }
    }

    /// Asks an agent that responds after `latency` and reports `leader`, with a timeout of 0.1 s.
    async fn ask(latency: Duration, leader: &str) -> Result<bool, Failure> {
        let info = format!(
            r#"{{"addr":"10.0.0.1:7946","name":"","cluster":"","version":"0.1.9","started":0,
            "members":{{"alive":1,"suspect":0,"down":0,"left":0}},"view":"0","stalled":0,
            "election":{{"name":"cron","quorum":2,{leader}}}}}"#
        );
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("agent.sock");
        let listener = UnixListener::bind(&path).expect("a socket");
        thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let mut head = BufReader::new(&client).lines().map_while(Result::ok);
                assert!(head.any(|line| line.is_empty()), "incomplete request");
                thread::sleep(latency);
                // The client may have timed out.
                let _ = write!(client, "HTTP/1.0 200 OK\r\n\r\n{info}");
            }
        });
        is_leading(&Agent::new(path), Duration::from_millis(100)).await
    }

    #[tokio::test]
    async fn waiting_for_a_leader_times_out() {
        let none = r#""leader":null,"leading":false"#;
        let failure = ask(Duration::ZERO, none).await.unwrap_err();
        assert_eq!(failure.exit_code(), 12);
        assert!(failure.to_string().ends_with("cron needs a quorum of 2"));
    }

    #[tokio::test]
    async fn leadership_after_the_timeout_does_not_count() {
        let leading = r#""leader":{"addr":"10.0.0.1:7946","name":""},"leading":true"#;
        let outcome = ask(Duration::from_millis(200), leading).await;
        assert_eq!(outcome.unwrap_err().exit_code(), 12);
    }
}
