//! `foca-agent reload`, which makes a running agent reload its config file, tags and secret, and
//! prints the result.

use foca_agent_api::pid_link::PidLink;
use foca_agent_api::responses::ReloadReport;
use foca_agent_os::error::Failure;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::connection::{Agent, parse};
use crate::options::ReloadOptions;
use crate::output::{print_json, print_text, warn};

/// Makes the agent reload its config file, tags and secret.
pub fn reload(options: &ReloadOptions) -> Result<(), Failure> {
    let agent = match options.pid {
        None => Agent::find(&options.client)?,
        Some(pid) => match PidLink::path(pid.unsigned_abs()).filter(|link| link.exists()) {
            Some(link) => Agent::new(link),
            None => return send_sighup(pid),
        },
    };
    let text = agent.request_text("POST /v1/reload", "")?;
    if options.client.json {
        return print_json(&text);
    }
    let report: ReloadReport = parse(&text)?;
    report.warnings.iter().for_each(warn);
    print_text(&(report.messages.join("\n") + "\n"))
}

/// Reloads an agent that has no control socket.
fn send_sighup(pid: i32) -> Result<(), Failure> {
    kill(Pid::from_raw(pid), Signal::SIGHUP)
        .map_err(|error| Failure::NoAgent(format!("cannot signal process {pid}: {error}")))?;
    print_text("sent SIGHUP; the agent logs the result\n")
}
