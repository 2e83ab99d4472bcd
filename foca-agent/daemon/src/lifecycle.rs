//! The agent's main loop and its shutdown.

use std::time::Duration;

use foca_agent_api::responses::LeaveReport;
use foca_agent_os::error::Failure;
use foca_agent_os::signals::{Caught, Signals};
use foca_runtime_tokio::error::LeaveError;
use foca_runtime_tokio::{Event, Handle, Status, Updates};
use tracing::{info, warn};

use crate::background_tasks::Services;
use crate::event_log::EventLog;
use crate::node::Member;

/// Timeout of a graceful leave, including the time to send pending events and tag changes.
pub const LEAVE_TIME_MAX: Duration = Duration::from_secs(3);

const DEFUNCT: &str = "permanently declared down: another node uses or spoofs this address";

/// The signals that stop the agent, of which only the second interrupts a leave. A supervisor may
/// send its first while a leave that a client has requested is still running.
struct StopSignals {
    signals: Signals,
    has_caught_one: bool,
}

impl StopSignals {
    async fn first(&mut self) -> Caught {
        let caught = self.signals.next().await;
        self.has_caught_one = true;
        caught
    }

    /// Waits for the second signal. Cancel safe.
    async fn second(&mut self) -> Failure {
        if !self.has_caught_one {
            let name = self.first().await.name;
            info!("{name}: already stopping; a second signal exits immediately");
        }
        Failure::Interrupted(self.signals.next().await.signal)
    }
}

/// Logs membership events until a signal arrives, a client requests a leave, the node fails or a
/// background task panics. Then shuts the agent down.
///
/// A signal or a leave request starts a graceful leave. Only a second signal interrupts it.
pub async fn run_until_signal(
    node: Member,
    mut services: Services,
    signals: Signals,
    mut event_log: EventLog,
) -> Result<(), Failure> {
    let handle = node.handle.clone();
    let mut updates = handle.watch();
    let tasks = async { tokio::try_join!(services.tasks.join(), services.queues.join()) };
    let mut warnings = Vec::new();
    let mut signals = StopSignals {
        signals,
        has_caught_one: false,
    };

    let outcome = tokio::select! {
        outcome = log_events(&handle, &mut updates, &mut event_log) => outcome,
        // No graceful leave, because a supervisor is expected to restart the agent.
        Err(failure) = tasks => Err(failure),
        caught = signals.first() => {
            services.notifier.stopping();
            leave(&handle, caught.name, &mut signals, &mut warnings).await
        }
        () = services.requests.next_leave() => {
            services.notifier.stopping();
            let cause = "requested through the control socket";
            leave(&handle, cause, &mut signals, &mut warnings).await
        }
    };
    if matches!(outcome, Err(Failure::Interrupted(_))) {
        return outcome;
    }

    // Stop the node first, so that the log and the files get its last changes.
    handle.stop();
    let stopped = node.wait().await;
    if let Some(update) = updates.try_next() {
        event_log.log_update(&update);
    }
    while let Some(event) = handle.events().try_next() {
        if event != Event::Left || handle.diagnostics().leave_recipients > 0 {
            event_log.log(&event);
        }
    }
    event_log.flush_summary();

    // These wait side by side, because a slow disk would otherwise add to the handlers' time.
    let files = async {
        for writer in services.writers {
            writer.finish().await;
        }
    };
    let handlers = services.handlers.finish(&mut services.queues);
    tokio::select! {
        _ = async { tokio::join!(files, handlers) } => {}
        failure = signals.second() => return Err(failure),
    }

    let report = LeaveReport {
        peers: handle.members().len(),
        notified: handle.diagnostics().leave_recipients,
        warnings,
    };
    services.requests.finish_leave(report).await;
    outcome.and(stopped)
}

/// Logs events until the node stops or is permanently declared down.
async fn log_events(
    handle: &Handle,
    updates: &mut Updates,
    event_log: &mut EventLog,
) -> Result<(), Failure> {
    loop {
        let event = tokio::select! {
            event = async { handle.events().next().await } => event,
            Some(update) = updates.next() => {
                event_log.log_update(&update);
                continue;
            }
            () = event_log.summary_due() => {
                event_log.flush_summary();
                continue;
            }
        };
        let Some(event) = event else {
            return Ok(());
        };
        event_log.log(&event);
        // Check the status, because a full queue may have dropped `Event::Defunct`.
        if handle.status() == Status::Defunct {
            return Err(Failure::Running(DEFUNCT.to_owned()));
        }
    }
}

/// Sends pending events and tag changes, and then leaves the cluster. Both together take at most
/// [`LEAVE_TIME_MAX`]. A failed flush is added to `warnings`.
async fn leave(
    handle: &Handle,
    cause: &str,
    signals: &mut StopSignals,
    warnings: &mut Vec<String>,
) -> Result<(), Failure> {
    info!("{cause}: leaving the cluster");
    tokio::select! {
        // The runtime logs a failed flush, and an unsent leave is logged below. Neither changes the
        // exit code, because a service manager would take that for a crash.
        left = handle.leave_gracefully(LEAVE_TIME_MAX) => {
            if let Err(LeaveError::Unflushed(error)) = left {
                warnings.push(format!("graceful leave is incomplete: {error}"));
            }
        }
        failure = signals.second() => return Err(failure),
    }
    let peers = handle.members().len();
    match handle.diagnostics().leave_recipients {
        _ if peers == 0 => info!("no peers to notify"),
        0 => warn!("no leave notice was sent: sending failed for every member"),
        notified => info!("sent a leave notice to {notified} of {peers} members, who gossip it"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use foca_agent_os::logging::LogFormat;
    use foca_agent_os::tasks::Tasks;
    use foca_agent_support::started;
    use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec, Transports};
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::node::bind_to;
    use crate::systemd::Notifier;

    const TIMEOUT: Duration = Duration::from_secs(120);

    #[tokio::test]
    async fn defunct_node_stops_the_agent() {
        let victim = started(|config| config.cluster("defunct").events_max(1));
        let addr = victim.identity().socket_addr();
        // No generation is higher than this one.
        let last = foca_runtime_tokio::protocol::Member::alive(NodeId::new(addr, u64::MAX));
        let _impostor = started(|config| config.cluster("defunct").seeds([addr]).saved([last]));
        let defunct = async {
            while victim.status() != Status::Defunct {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TIMEOUT, defunct)
            .await
            .expect("the node becomes defunct");

        let outcome = timeout(
            TIMEOUT,
            log_events(
                &victim,
                &mut victim.watch(),
                &mut EventLog::new(LogFormat::Text),
            ),
        )
        .await;
        assert!(
            matches!(outcome, Ok(Err(Failure::Running(_)))),
            "{outcome:?}"
        );
        assert!(victim.driver_stats().events_lost > 0);
    }

    #[tokio::test]
    async fn panic_of_a_background_task_stops_the_agent() {
        for is_queue in [false, true] {
            let (socket, addr) = bind_to(([127, 0, 0, 1], 0).into(), Transports::Udp).unwrap();
            let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec);
            let node = Member::start(config, socket).unwrap();
            let mut services = Services {
                notifier: Notifier::from_env(),
                requests: Default::default(),
                writers: Vec::new(),
                handlers: Default::default(),
                queues: Tasks::default(),
                tasks: Tasks::default(),
            };
            let tasks = if is_queue {
                &mut services.queues
            } else {
                &mut services.tasks
            };
            tasks.spawn(async {});
            tasks.spawn(async { panic!("on purpose") });
            let (signals, log) = (Signals::catch().unwrap(), EventLog::new(LogFormat::Text));
            let outcome = timeout(TIMEOUT, run_until_signal(node, services, signals, log)).await;
            let failure = outcome.expect("the agent stops").unwrap_err();
            assert_eq!(failure.exit_code(), 1);
            assert!(failure.to_string().contains("panicked"), "{failure}");
        }
    }
}
