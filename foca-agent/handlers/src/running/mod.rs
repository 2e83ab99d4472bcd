//! The queues and processes of the handlers of a running agent.

mod backlog;
mod member_changes;
mod member_events;
mod member_list;
mod metrics;
mod process;
mod runner;
mod serf_format;
#[cfg(test)]
mod simulation;
pub mod stderr;
mod user_events;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use foca_agent_os::tasks::Tasks;
use foca_runtime_tokio::metadata::NamedEvent;
use foca_runtime_tokio::{Handle, NodeId, Query};
use member_events::MemberQueue;
pub use metrics::HandlerInfo;
use metrics::metrics;
use runner::Runner;
use tokio::time::Instant;
use user_events::UserQueue;

use crate::spec::Handler;

/// Time for which the handlers may still run once the node has stopped. Together with the leave,
/// that is less than the ten seconds which Docker and `standby` allow.
const STOP_TIME: Duration = Duration::from_secs(6);

/// The running handlers of an agent. Clones share them.
#[derive(Clone, Default)]
pub struct Handlers {
    runners: Arc<[Arc<Runner>]>,
}

impl Handlers {
    /// Starts the handlers, and returns the inbox for their user events and queries. If peers are
    /// unauthenticated, a handler without `on` gets only membership changes.
    ///
    /// The tasks that [`finish`](Self::finish) waits for go into `queues`.
    pub fn spawn(
        handle: &Handle,
        handlers: &[Handler],
        is_unauthenticated: bool,
        socket: Option<&Path>,
        tasks: &mut Tasks,
        queues: &mut Tasks,
    ) -> (Self, Inbox) {
        let mut runners = Vec::new();
        for mut handler in handlers.iter().cloned() {
            if is_unauthenticated {
                handler = handler.restrict_to_member_events();
            }
            let runner = Arc::new(Runner::new(handler, handle, socket));
            runners.push(Arc::clone(&runner));
            if runner.handler.is_list_handler() {
                tasks.spawn(async move { member_list::run(&runner).await });
            } else if !runner.handler.filters.is_empty() {
                tasks.spawn(async move { member_events::check_filters(&runner).await });
            }
        }
        let handlers = Self {
            runners: runners.as_slice().into(),
        };

        let queue = handlers.spawn_queues(handle, queues);
        (handlers, Inbox { runners, queue })
    }

    /// Spawns one task for all membership changes, and one for all user events.
    fn spawn_queues(&self, handle: &Handle, queues: &mut Tasks) -> UserQueue {
        let mut queued = self.runners.to_vec();
        queued.retain(|runner| !runner.handler.is_list_handler());
        if !queued.is_empty() {
            queues.spawn(MemberQueue::new(handle.watch(), queued).run());
        }
        let (queue, task) = UserQueue::new();
        queues.spawn(task);
        queue
    }

    /// Lets the handlers continue for up to `STOP_TIME`. Call this after the node has stopped.
    pub async fn finish(&self, queues: &mut Tasks) {
        let deadline = Instant::now() + STOP_TIME;
        for runner in self.runners.iter() {
            runner.stop(deadline);
        }

        // After the deadline, the queues only log their remaining runs. A panic is logged too.
        let _ = queues.join().await;
        for runner in self.runners.iter() {
            runner.finish().await;
        }
    }

    /// Returns the entries for `/v1/info`. Command lines may contain passwords, so they are
    /// optional.
    pub fn info(&self, shows_commands: bool) -> Vec<HandlerInfo> {
        (1..)
            .zip(self.runners.iter())
            .map(|(number, runner)| {
                let command = shows_commands.then(|| runner.handler.command.clone());
                runner.counters.info(number, &runner.handler, command)
            })
            .collect()
    }

    /// Renders the handlers' counters in the Prometheus text format.
    pub fn metrics(&self) -> String {
        metrics(self.runners.iter().map(|it| (&it.handler, &it.counters)))
    }
}

/// Takes user events and queries. Dropping it closes the queue of events.
pub struct Inbox {
    runners: Vec<Arc<Runner>>,
    queue: UserQueue,
}

impl Inbox {
    /// Runs the handler of a query, or declines it if there is none.
    pub fn on_query(&self, query: Query) {
        user_events::dispatch_query(&self.runners, query);
    }

    /// Queues a user event for its handlers. `time` is its Lamport time.
    pub fn on_event(&self, from: NodeId, time: u32, event: &NamedEvent) {
        self.queue.push(&self.runners, from, time, event);
    }
}
