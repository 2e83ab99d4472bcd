//! Dispatch of user events and queries to handlers.

use std::sync::{Arc, Mutex};

use foca_agent_os::mutex::lock;
use foca_agent_os::tasks::spawn;
use foca_http::Body;
use foca_runtime_tokio::limits::RESPONSE_BYTES_MAX;
use foca_runtime_tokio::metadata::NamedEvent;
use foca_runtime_tokio::{NodeId, Query};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, timeout};

use crate::running::process::Outcome;
use crate::running::runner::Runner;
use crate::running::stderr::{STDERR_BYTES_RESERVED, accepts_stderr, append_stderr};
use crate::spec::{QUERY, USER, is_user_name};

/// Notice appended to a query response that had to be truncated.
const TRUNCATION_NOTICE: &str = "\n(response truncated to 1,024 bytes)";

/// A user event that is waiting for one of its handlers.
struct QueuedRun {
    runner: Arc<Runner>,
    slot: OwnedSemaphorePermit,
    from: NodeId,
    time: u32,
    event: NamedEvent,
}

/// The handler that the queue has started last.
type Running = Arc<Mutex<Option<Arc<Runner>>>>;

/// The queue of the handlers for user events.
pub(crate) struct UserQueue {
    runs: mpsc::UnboundedSender<QueuedRun>,
    running: Running,
}

impl UserQueue {
    /// Returns a queue and its task. Once the queue is dropped, the task ends after the last run.
    pub(crate) fn new() -> (Self, impl Future<Output = ()>) {
        // Each entry holds one of its handler's slots, which bounds the queue.
        let (runs, receiver) = mpsc::unbounded_channel();
        let running = Running::default();
        let task = run(receiver, Arc::clone(&running));
        (Self { runs, running }, task)
    }

    /// Queues a user event for every handler that subscribes to it.
    pub(crate) fn push(
        &self,
        runners: &[Arc<Runner>],
        from: NodeId,
        time: u32,
        event: &NamedEvent,
    ) {
        for runner in runners {
            let handler = &runner.handler;
            let is_wanted =
                handler.subscribes_to(USER) || handler.subscribes_to_name(USER, &event.name);
            if !is_user_name(&event.name) || !is_wanted || !runner.accepts_from(&from) {
                continue;
            }
            let Ok(slot) = Arc::clone(&runner.event_slots).try_acquire_owned() else {
                runner.drop_event(lock(&self.running).as_ref().unwrap_or(runner));
                continue;
            };
            // This fails only after a panic, which stops the agent.
            let _ = self.runs.send(QueuedRun {
                runner: Arc::clone(runner),
                slot,
                from,
                time,
                event: event.clone(),
            });
        }
    }
}

/// Runs the handlers one at a time, in the order of their events.
async fn run(mut queue: mpsc::UnboundedReceiver<QueuedRun>, running: Running) {
    while let Some(run) = queue.recv().await {
        drop(run.slot);
        *lock(&running) = Some(Arc::clone(&run.runner));
        let variables = [
            ("SERF_EVENT", USER),
            ("SERF_USER_EVENT", &run.event.name),
            ("SERF_USER_LTIME", &run.time.to_string()),
            ("FOCA_FROM", &run.from.socket_addr().to_string()),
        ];
        let trigger = format!("{USER}:{}", run.event.name);
        let input = payload(run.event.payload);
        run.runner.run(&trigger, &variables, input).await;
    }
}

/// Passes a query to the first handler for `query:NAME`, or else for `query`, or else for all
/// events. That one comes last because it often only logs.
///
/// If there is no such handler, the query is dropped, which notifies its sender that it was not
/// handled.
pub(crate) fn dispatch_query(runners: &[Arc<Runner>], query: Query) {
    if !is_user_name(&query.name) {
        return;
    }
    let candidates = || runners.iter().filter(|it| it.accepts_from(&query.from));
    let runner = candidates()
        .find(|runner| runner.handler.subscribes_to_name(QUERY, &query.name))
        .or_else(|| candidates().find(|runner| runner.handler.has_pattern(QUERY)))
        .or_else(|| candidates().find(|runner| runner.handler.subscribes_to(QUERY)));
    if let Some(runner) = runner.cloned() {
        let deadline = Instant::now() + query.within;
        spawn(async move {
            // Stop waiting for a slot once the sender has timed out.
            if let Ok(Ok(_permit)) = timeout(query.within, runner.query_slots.acquire()).await {
                respond(&runner, query, deadline).await;
            }
        });
    }
}

async fn respond(runner: &Runner, mut query: Query, deadline: Instant) {
    let payload = payload(std::mem::take(&mut query.payload));
    let variables = [
        ("SERF_EVENT", QUERY),
        ("SERF_QUERY_NAME", &query.name),
        ("SERF_QUERY_LTIME", "0"),
        ("FOCA_FROM", &query.from.socket_addr().to_string()),
    ];
    let output = runner.run_query(&variables, payload).await;
    let mut text = output.stdout;

    let remaining = deadline.saturating_duration_since(Instant::now());
    let sends_stderr = output.outcome != Outcome::Succeeded
        && !output.stderr.is_empty()
        && accepts_stderr(&runner.handle, &query.from, remaining).await;
    let stderr: &[u8] = if sends_stderr { &output.stderr } else { &[] };

    if output.outcome == Outcome::TimedOut {
        // The sender's `--timeout` may be longer, so name the limit that applied.
        let limit = runner.handler.time_limit;
        let notice = format!("handler timed out after {limit:?}, its `timeout` on this member");
        query.fail(1, append_stderr(notice.into(), stderr));
    } else if text.len() > RESPONSE_BYTES_MAX {
        // Respond with a failure, so that the sender cannot mistake this for the full output.
        let reserved = if sends_stderr {
            STDERR_BYTES_RESERVED
        } else {
            0
        };
        let notice = format!("{TRUNCATION_NOTICE}\n(handler exited with {})", output.code);
        text.truncate(RESPONSE_BYTES_MAX - notice.len() - reserved);
        text.pop_if(|last| *last == b'\n');
        text.extend(notice.as_bytes());
        query.fail(1, append_stderr(text, stderr));
    } else if output.outcome == Outcome::Succeeded {
        // This cannot fail, because the length was checked above.
        let _ = query.respond(text);
    } else {
        query.fail(
            output.code.try_into().unwrap_or(u8::MAX),
            append_stderr(text, stderr),
        );
    }
}

/// Returns the payload as input for a handler, adding a final newline if it lacks one, because the
/// shell's `read` fails on an unterminated line.
fn payload(mut payload: Vec<u8>) -> Body {
    if payload.last().is_some_and(|last| *last != b'\n') {
        payload.push(b'\n');
    }
    payload.into()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use foca_agent_support::{alone, with_timeout};
    use foca_runtime_support::log::Log;
    use tokio::time::sleep;

    use super::*;
    use crate::running::runner::QUEUED_EVENTS_MAX;
    use crate::spec::parse_handler;

    #[tokio::test]
    async fn dropped_events_are_counted_and_leave_room_for_other_handlers() {
        let handle = alone();
        let runners = ["user:deploy=true", "user:rare=true"]
            .map(|text| Arc::new(Runner::new(parse_handler(text).unwrap(), &handle, None)));
        let (sender, runs) = mpsc::unbounded_channel();
        let queue = UserQueue {
            runs: sender,
            running: Running::default(),
        };
        let flood = QUEUED_EVENTS_MAX + 3;
        for (name, count) in [("other", flood), ("deploy", flood), ("rare", 1)] {
            for _ in 0..count {
                let event = NamedEvent::new(name, "");
                queue.push(&runners, handle.identity(), 1, &event);
            }
        }
        for (runner, dropped) in runners.iter().zip([3, 0]) {
            let info = serde_json::to_value(runner.counters.info(1, &runner.handler, None));
            assert_eq!(info.expect("an object")["dropped"], dropped);
        }
        assert_eq!(runs.len(), QUEUED_EVENTS_MAX + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn overflow_names_the_handler_that_blocks_the_queue() {
        let log = Log::begin();
        let handle = alone();
        let runners = ["user:deploy=slow", "user:purge=quick"].map(|text| {
            let mut runner = Runner::new(parse_handler(text).unwrap(), &handle, None);
            runner.script = Some(Box::new(|_, _| Box::pin(std::future::pending())));
            Arc::new(runner)
        });
        let (queue, task) = UserQueue::new();
        tokio::spawn(task);
        for (name, count) in [("deploy", 1), ("purge", QUEUED_EVENTS_MAX + 1)] {
            for _ in 0..count {
                queue.push(&runners, handle.identity(), 1, &NamedEvent::new(name, ""));
            }
            sleep(Duration::from_secs(1)).await;
        }
        let warning = "handler user:deploy=slow is too slow: dropping events for user:purge=quick";
        assert!(log.text().contains(warning), "{}", log.text());
    }

    #[tokio::test]
    async fn response_names_the_handlers_timeout() {
        let handle = alone();
        let handler = parse_handler(r#"{"on":"query","run":"sleep 600","timeout":"1s"}"#);
        let runner = Arc::new(Runner::new(handler.expect("valid"), &handle, None));
        let handlers = [runner];
        let mut queries = handle.queries();
        let me = handle.identity();
        let serve = async { dispatch_query(&handlers, queries.next().await.expect("a query")) };
        let ask = handle.query(&me, "step", b"", Duration::from_secs(120));
        let (result, ()) = tokio::join!(ask, with_timeout(serve));
        let text = b"handler timed out after 1s, its `timeout` on this member".to_vec();
        assert_eq!(
            result,
            Err(foca_runtime_tokio::QueryError::Failed { code: 1, text })
        );
    }

    #[tokio::test]
    async fn applications_get_no_stderr() {
        let handle = alone();
        let handler = parse_handler("query=echo out; echo reason >&2; exit 2").expect("valid");
        let runner = Arc::new(Runner::new(handler, &handle, None));
        let handlers = [runner];
        let mut queries = handle.queries();
        // An application declines the status query.
        for status in [None, Some(r#"{}"#)] {
            let me = handle.identity();
            let serve = async {
                dispatch_query(&handlers, queries.next().await.expect("the user query"));
                let query = queries.next().await.expect("the status query");
                if let Some(status) = status {
                    query.respond(status).expect("a short response");
                }
            };
            let ask = handle.query(&me, "check", b"", Duration::from_secs(120));
            let (result, ()) = tokio::join!(ask, with_timeout(serve));
            let text = b"out\n".to_vec();
            assert_eq!(
                result,
                Err(foca_runtime_tokio::QueryError::Failed { code: 2, text })
            );
        }
    }

    #[tokio::test]
    async fn at_most_eight_queries_run_concurrently() {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        let [started, may_end] = ["started", "may-end"].map(|name| directory.join(name));
        let command = format!(
            "query:load=echo >> {started:?}; until test -e {may_end:?}; do sleep 0.05; done"
        );
        let handle = alone();
        let handler = parse_handler(&command).expect("valid");
        let runner = Arc::new(Runner::new(handler, &handle, None));
        let handlers = [runner];
        let mut queries = handle.queries();
        let tasks = [(); 9].map(|()| {
            let handle = handle.clone();
            tokio::spawn(async move {
                let time_limit = Duration::from_secs(120);
                handle
                    .query(&handle.identity(), "load", b"", time_limit)
                    .await
            })
        });
        for _ in &tasks {
            dispatch_query(
                &handlers,
                with_timeout(queries.next()).await.expect("it runs"),
            );
        }
        let count = || fs::read(&started).map_or(0, |lines| lines.len());
        with_timeout(async {
            while count() < 8 {
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        sleep(Duration::from_millis(200)).await;
        assert_eq!(count(), 8);
        fs::write(&may_end, "").expect("a file");
        for task in tasks {
            assert_eq!(task.await.expect("no panic"), Ok(Vec::new()));
        }
        assert_eq!(count(), 9);
    }
}
