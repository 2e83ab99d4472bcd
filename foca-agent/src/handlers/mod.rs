//! Commands that run when something happens.

mod member_events;
mod member_list;
mod metrics;
mod process;
mod reaper;
mod runner;
mod serf_format;
pub(crate) mod spec;
mod user_events;

use std::path::Path;
use std::sync::Arc;

use foca_http::Board;
use serde::Serialize;
use tokio::sync::mpsc;

use crate::daemon::context::Context;
use crate::daemon::internal_queries::Answering;
use crate::daemon::tasks::Tasks;
use metrics::{Shown, metrics};
#[cfg(target_os = "linux")]
pub(crate) use reaper::reap_orphans;
use runner::Runner;
pub(crate) use spec::{Handler, is_name};
use user_events::{Told, WAITING_MAX};

/// All handlers of an agent. Clones are the same.
#[derive(Clone)]
pub(crate) struct Handlers(Arc<[(Arc<Runner>, mpsc::Sender<Told>)]>);

/// What `/v1/info` has for them.
#[derive(Serialize)]
struct Info {
    handlers: Vec<Shown>,
}

impl Handlers {
    /// Starts all handlers. None waits for another. Those for `member-leave` go into `leave_handlers`.
    pub(crate) fn begin(
        context: &Context,
        socket: Option<&Path>,
        tasks: &mut Tasks,
        leave_handlers: &mut Tasks,
    ) -> Self {
        let Context {
            options, handle, ..
        } = context;
        let hears_anybody = !context.has_secret && options.plaintext.is_none();
        let begin = |handler: &Handler| {
            let handler = handler.clone();
            let handler = match hears_anybody {
                true => handler.of_members(),
                false => handler,
            };
            let runner = Arc::new(Runner::new(handler, handle, socket));
            let (sender, events) = mpsc::channel(WAITING_MAX);
            let (of_members, of_events) = (Arc::clone(&runner), Arc::clone(&runner));
            if runner.handler.is_for_list() {
                tasks.spawn(async move { member_list::follow(&of_members).await });
            } else if runner.handler.is_for(spec::LEAVE) {
                leave_handlers.spawn(async move { member_events::follow(&of_members).await });
            } else {
                tasks.spawn(async move { member_events::follow(&of_members).await });
            }
            tasks.spawn(async move { user_events::follow(&of_events, events).await });
            (runner, sender)
        };
        Self(options.handler.iter().map(begin).collect())
    }

    /// Runs them for what other members tell and ask.
    pub(crate) async fn hear(self, answering: Answering) {
        let ask = |question| user_events::ask(&self.0, question);
        let tell = |from, time, event| user_events::tell(&self.0, from, time, &event);
        answering.run(ask, tell).await;
    }

    /// Adds their counts to what the board shows: for everybody, and with the commands for those who may command this
    /// agent.
    pub(crate) fn shown_on(&self, board: &Board) -> [Board; 2] {
        let commands: [fn(&Handler) -> Option<String>; 2] =
            [|_| None, |it| Some(it.command.clone())];
        commands.map(|command| {
            let (of_info, of_metrics) = (Arc::clone(&self.0), Arc::clone(&self.0));
            let info = move || {
                let handlers = (1..).zip(of_info.iter());
                let handlers = handlers.map(|(number, (it, _))| {
                    it.counts.show(number, &it.handler, command(&it.handler))
                });
                let handlers = handlers.collect();
                Info { handlers }
            };
            let metrics =
                move || metrics(of_metrics.iter().map(|(it, _)| (&it.handler, &it.counts)));
            board.also(info, metrics)
        })
    }
}
