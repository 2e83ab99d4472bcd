//! Event handlers: shell commands that run on membership changes, user events and queries.

mod member_events;
mod member_list;
mod metrics;
mod process;
mod runner;
mod serf_format;
pub(crate) mod stderr;
mod user_events;

use std::path::Path;
use std::sync::Arc;

use tokio::sync::mpsc;

use crate::cli::handler_spec::{Handler, LEAVE};
use crate::context::Context;
use crate::peer_api::dispatcher::Dispatcher;
use crate::util::tasks::Tasks;
pub(crate) use metrics::HandlerInfo;
use metrics::metrics;
use runner::Runner;
use user_events::{QUEUE_CAPACITY, RunningHandler};

/// The running handlers of an agent. Clones share them.
#[derive(Clone)]
pub(crate) struct Handlers(Arc<[RunningHandler]>);

impl Handlers {
    /// Spawns independent tasks for each configured handler.
    ///
    /// Tasks that handle `member-leave` go into `leave_handlers`, so that shutdown can wait for
    /// them to handle this agent's own leave.
    pub(crate) fn spawn(
        context: &Context,
        socket: Option<&Path>,
        tasks: &mut Tasks,
        leave_handlers: &mut Tasks,
    ) -> Self {
        let Context {
            options, handle, ..
        } = context;
        let is_unauthenticated = !context.has_secret && options.plaintext.is_none();
        let spawn = |handler: &Handler| {
            let handler = handler.clone();
            let handler = if is_unauthenticated {
                handler.restrict_to_member_events()
            } else {
                handler
            };
            let runner = Arc::new(Runner::new(handler, handle, socket));
            let (queue, events) = mpsc::channel(QUEUE_CAPACITY);
            let member_runner = Arc::clone(&runner);
            let event_runner = Arc::clone(&runner);
            if runner.handler.is_list_handler() {
                tasks.spawn(async move { member_list::run(&member_runner).await });
            } else if runner.handler.subscribes_to(LEAVE) {
                leave_handlers.spawn(async move { member_events::run(&member_runner).await });
            } else {
                tasks.spawn(async move { member_events::run(&member_runner).await });
            }
            tasks.spawn(async move { user_events::run(&event_runner, events).await });
            RunningHandler { runner, queue }
        };
        Self(options.handler.iter().map(spawn).collect())
    }

    /// Dispatches incoming user events and queries to the handlers.
    pub(crate) async fn dispatch(self, dispatcher: Dispatcher) {
        let on_query = |query| user_events::dispatch_query(&self.0, query);
        let on_event = |from, time, event| user_events::dispatch_event(&self.0, from, time, &event);
        dispatcher.run(on_query, on_event).await;
    }

    /// Returns the entries for `/v1/info`. Command lines may contain passwords, so they are
    /// optional.
    pub(crate) fn info(&self, shows_commands: bool) -> Vec<HandlerInfo> {
        (1..)
            .zip(self.runners())
            .map(|(number, runner)| {
                let command = shows_commands.then(|| runner.handler.command.clone());
                runner.counters.info(number, &runner.handler, command)
            })
            .collect()
    }

    /// Renders the handlers' counters in the Prometheus text format.
    pub(crate) fn metrics(&self) -> String {
        metrics(
            self.runners()
                .map(|runner| (&runner.handler, &runner.counters)),
        )
    }

    fn runners(&self) -> impl Iterator<Item = &Runner> {
        self.0.iter().map(|running| &*running.runner)
    }
}
