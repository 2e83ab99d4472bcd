//! `foca-agent standby`: keeping a command running on one host.
//!
//! The active host has these processes. Each has its own process group:
//!
//! ```text
//! wrapper              `supervisor.rs` does the I/O, and `activation.rs` decides
//! ├── foca-agent run   the election, which the wrapper polls through `socket.rs`
//! └── foca-subreaper   adopts orphans, and stops the service if the wrapper dies
//!     │                (`process/subreaper.rs`)
//!     └── COMMAND      starts as `process/gate.rs`
//! sh                   kills the agent if the wrapper dies (`process/guard.rs`)
//! sh                   kills the command's group if the subreaper dies
//! ```
//!
//! A lease goes from the wrapper to its agent (`control/election.rs`), on to the agent of the next
//! host in line, the *heir* (`election/lease_exchange.rs`), and with the next poll to its wrapper.

mod activation;
mod lease;
#[cfg(test)]
mod simulation;
mod socket;
mod supervisor;

use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, io};

use tracing::warn;

use crate::Failure;
use crate::cli::run_args::AgentOptions;
use crate::cli::standby::{OWN_CONFIG, StandbyOptions};
use crate::client::connection::Agent;
use crate::commands::check::check;
use crate::daemon::systemd::Notifier;
use crate::election::standby_check::WRAPPED_VAR;
use crate::process::group::Group;
use crate::process::guard::Guard;
use crate::process::launch::{check_executable, report_failed_start};
use crate::util::tasks::Tasks;
use socket::Socket;
use supervisor::Supervisor;

/// How long the agent gets to leave, write its files and run its handlers.
const AGENT_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs an agent, and the command while that leads. Returns the code to exit with.
pub(crate) async fn standby(options: &StandbyOptions) -> Result<ExitCode, Failure> {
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
