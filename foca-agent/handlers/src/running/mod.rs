//! Event handlers: shell commands that run on membership changes, user events and queries.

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
pub(crate) mod stderr;
mod user_events;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use foca_runtime_tokio::Handle;
use tokio::time::Instant;

use crate::context::Context;
use crate::peer_api::dispatcher::Dispatcher;
use crate::util::tasks::Tasks;
use member_events::MemberQueue;
pub(crate) use metrics::HandlerInfo;
use metrics::metrics;
use runner::Runner;
use user_events::UserQueue;

/// Time for which the handlers may still run once the node has stopped. Together with the leave,
/// that is less than the ten seconds which Docker and `standby` allow.
const STOP_TIME: Duration = Duration::from_secs(6);

/// The running handlers of an agent. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Handlers {
    runners: Arc<[Arc<Runner>]>,
}

impl Handlers {
    /// Starts the handlers, and passes them the user events and queries of `dispatcher`.
    ///
    /// The tasks that [`finish`](Self::finish) waits for go into `queues`.
    pub(crate) fn spawn(
        context: &Context,
        socket: Option<&Path>,
        dispatcher: Dispatcher,
        tasks: &mut Tasks,
        queues: &mut Tasks,
    ) -> Self {
        let Context {
            options, handle, ..
        } = context;
        let is_unauthenticated = !context.has_secret && options.plaintext.is_none();
        let mut runners = Vec::new();
        for mut handler in options.handler.iter().cloned() {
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

        // The dispatcher returns when the node stops, which closes the queue.
        let queue = handlers.spawn_queues(handle, queues);
        tasks.spawn(async move {
            let on_query = |query| user_events::dispatch_query(&runners, query);
            let on_event = |from, time, event| queue.push(&runners, from, time, &event);
            dispatcher.run(on_query, on_event).await;
        });
        handlers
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

    /// Lets the handlers continue for up to [`STOP_TIME`]. Call this after the node has stopped.
    pub(crate) async fn finish(&self, queues: &mut Tasks) {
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
    pub(crate) fn info(&self, shows_commands: bool) -> Vec<HandlerInfo> {
        (1..)
            .zip(self.runners.iter())
            .map(|(number, runner)| {
                let command = shows_commands.then(|| runner.handler.command.clone());
                runner.counters.info(number, &runner.handler, command)
            })
            .collect()
    }

    /// Renders the handlers' counters in the Prometheus text format.
    pub(crate) fn metrics(&self) -> String {
        metrics(self.runners.iter().map(|it| (&it.handler, &it.counters)))
    }
}
