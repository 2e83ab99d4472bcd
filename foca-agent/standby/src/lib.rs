//! `foca-agent standby`: keeping a command running on one host.
//!
//! Start with [`standby`]. The active host has these processes, each in its own process group:
//!
//! ```text
//! wrapper              `supervisor.rs` does the I/O, and `activation.rs` decides
//! ├── foca-agent run   the election, which the wrapper polls through `socket.rs`
//! └── foca-subreaper   adopts orphans, and stops the service if the wrapper dies (`subreaper.rs`)
//!     └── COMMAND      starts as `gate.rs`
//! sh                   kills the agent if the wrapper dies (`guard.rs`)
//! sh                   kills the command's group if the subreaper dies
//! ```
//!
//! A lease goes from the wrapper to its agent (the daemon's `control/election.rs`), on to the agent
//! of the next host in line, the *heir* (`election/lease_exchange.rs`), and with the next poll to its
//! wrapper.
//!
//! Only `foca-agent` uses this crate, so any release can change its interface.

#![cfg(unix)]
#![forbid(unsafe_code)]

mod activation;
pub mod gate;
mod guard;
mod lease;
pub mod options;
mod procfs;
mod service;
#[cfg(test)]
mod simulation;
mod socket;
pub mod subreaper;
mod supervisor;
mod tree;

use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, io};

use foca_agent_api::reserved_names::WRAPPED_VAR;
use foca_agent_client::connection::Agent;
use foca_agent_daemon::check::check;
use foca_agent_daemon::options::run_args::AgentOptions;
use foca_agent_daemon::systemd::Notifier;
use foca_agent_os::error::Failure;
use foca_agent_os::process::group::Group;
use foca_agent_os::process::launch::{check_executable, report_failed_start};
use foca_agent_os::tasks::Tasks;
use socket::Socket;
use supervisor::Supervisor;
use tracing::warn;

use crate::guard::Guard;
use crate::options::{OWN_CONFIG, StandbyOptions};

/// How long the agent gets to leave, write its files and run its handlers.
const AGENT_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs an agent, and the command while that leads. Returns the code to exit with.
pub async fn standby(options: &StandbyOptions) -> Result<ExitCode, Failure> {
    // On most hosts, the first real start is during a failover.
    if let Err(error) = check_executable(&options.command[0]) {
        return Ok(report_failed_start(&options.command, &error).into());
    }
    if options.agent.check {
        return check(&options.agent).await.map(|()| ExitCode::SUCCESS);
    }
    reject_host_election(&options.agent)?;

    let socket = Socket::new(options.agent.control.as_deref())?;
    let failure = |error| Failure::Running(format!("cannot run the agent: {error}"));
    let mut supervisor = Supervisor::new(&options.command, &socket).map_err(failure)?;
    let mut tasks = Tasks::default();
    let (mut agent, _guard) = spawn_agent(options, &socket, &mut tasks).map_err(failure)?;

    // The host leads until the whole service is gone. A failure kills the agent, because a leave
    // takes seconds in a partition, and the service manager cleans up only after our exit.
    let outcome = supervisor.run(&mut agent.leader).await;
    supervisor.stop_service().await?;
    let code = outcome?;
    supervisor.pass_lease().await;

    if !agent.stop_within(AGENT_STOP_TIMEOUT).await {
        warn!("killed the agent, which did not leave within {AGENT_STOP_TIMEOUT:?}");
    }
    Ok(code.into())
}

/// Fails if the host's agent is in the same election, because it could lead without a command.
fn reject_host_election(options: &AgentOptions) -> Result<(), Failure> {
    if let Ok(info) = Agent::discover().and_then(|it| it.with_timeout(Duration::ZERO).info())
        && info.cluster == options.cluster.as_deref().unwrap_or_default()
        && info.election.map(|election| election.name) == options.election
    {
        return Err(Failure::Running(format!(
            "the agent at {} on this host is in the same election; {OWN_CONFIG}",
            info.addr
        )));
    }
    Ok(())
}

fn spawn_agent(
    options: &StandbyOptions,
    socket: &Socket,
    tasks: &mut Tasks,
) -> io::Result<(Group, Guard)> {
    let mut agent = Command::new(env::current_exe()?);
    agent.args(&options.run);
    if options.agent.control.is_none() {
        agent.arg("--control").arg(&socket.path);
    }
    agent.env(WRAPPED_VAR, "1").stdin(Stdio::null());
    Notifier::from_env().relay(&mut agent, tasks)?;

    let mut guard = Guard::spawn()?;
    let agent = Group::spawn(agent)?;
    guard.watch(agent.id)?;
    Ok((agent, guard))
}
