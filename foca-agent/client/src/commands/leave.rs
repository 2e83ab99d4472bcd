//! `foca-agent leave`: a graceful leave and exit of a running agent.

use std::thread::sleep;
use std::time::{Duration, Instant};

use foca_agent_api::responses::LeaveReport;
use foca_agent_os::error::Failure;

use crate::connection::{Agent, parse};
use crate::options::ClientOptions;
use crate::output::{print_json, print_text, warn};

/// How long to wait, after the agent has left the cluster, for it to close its control socket.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Makes the agent leave, and waits for its exit.
pub fn leave(options: &ClientOptions) -> Result<(), Failure> {
    let agent = Agent::find(options)?;
    let text = agent.request_text("POST /v1/leave", "")?;
    let LeaveReport {
        peers,
        notified,
        warnings,
    } = parse(&text)?;
    warnings.iter().for_each(warn);

    // Wait for the exit, because the next command may start another agent on the same socket.
    let start = Instant::now();
    while agent.is_listening() {
        if start.elapsed() >= EXIT_TIMEOUT {
            return Err(Failure::Running(format!(
                "the agent notified {notified} of {peers} peers, but still runs after \
                 {EXIT_TIMEOUT:?}: it hangs, or a supervisor has restarted it"
            )));
        }
        // Back off, because on macOS a full backlog looks like a closed socket.
        sleep(POLL_INTERVAL.max(start.elapsed() / 8));
    }

    if options.json {
        print_json(&text)?;
    } else {
        print_text(&format!(
            "left the cluster, and notified {notified} of {peers} peers\n"
        ))?;
    }

    if notified == 0 && peers > 0 {
        Err(Failure::Running(
            "no leave notice was sent, so peers will report the agent as down".to_owned(),
        ))
    } else {
        Ok(())
    }
}
