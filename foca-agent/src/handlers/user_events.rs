//! Handlers of what other members tell and ask.

use std::sync::Arc;

use foca_http::Body;
use foca_runtime_tokio::{ANSWER_BYTES_MAX, NamedEvent, NodeId, Question};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::daemon::tasks::spawn;
use crate::handlers::process::Outcome;
use crate::handlers::runner::Runner;
use crate::handlers::spec::{QUERY, USER, is_for_handlers};

/// Most events that wait for a command. More are dropped.
pub(crate) const WAITING_MAX: usize = 64;

/// Follows an answer that was cut.
const CUT: &str = "\n(an answer has at most 1,024 bytes)";

/// An event for a command.
pub(crate) struct Told {
    from: NodeId,
    time: u32,
    event: NamedEvent,
}

/// Puts an event in the queues of the handlers that want it.
pub(crate) fn tell(
    handlers: &[(Arc<Runner>, mpsc::Sender<Told>)],
    from: NodeId,
    time: u32,
    event: &NamedEvent,
) {
    for (runner, queue) in handlers {
        let handler = &runner.handler;
        let is_wanted = handler.is_for(USER) || handler.is_for_name(USER, &event.name);
        if !is_for_handlers(&event.name) || !is_wanted || !runner.accepts_from(&from) {
            continue;
        }
        let event = event.clone();
        if queue.try_send(Told { from, time, event }).is_err() {
            runner.drop_event();
        }
    }
}

/// Runs the command for one event after the other.
pub(crate) async fn follow(runner: &Runner, mut events: mpsc::Receiver<Told>) {
    while let Some(Told { from, time, event }) = events.recv().await {
        let variables = [
            ("SERF_EVENT", USER),
            ("SERF_USER_EVENT", &event.name),
            ("SERF_USER_LTIME", &time.to_string()),
            ("FOCA_FROM", &from.socket_addr().to_string()),
        ];
        runner.run(&variables, payload(event.payload)).await;
    }
}

/// Lets one handler answer: the first that names the question, or else the first for all. If there is none, the question is
/// dropped, and the other member is told so.
pub(crate) fn ask(handlers: &[(Arc<Runner>, mpsc::Sender<Told>)], question: Question) {
    if !is_for_handlers(&question.name) {
        return;
    }
    let runners = || handlers.iter().map(|(runner, _)| runner);
    let mut runners_for_from = runners().filter(|it| it.accepts_from(&question.from));
    let named = runners_for_from
        .clone()
        .find(|it| it.handler.is_for_name(QUERY, &question.name));
    let runner = named.or_else(|| runners_for_from.find(|it| it.handler.is_for(QUERY)));
    if let Some(runner) = runner.cloned() {
        spawn(async move {
            // The other member does not wait longer.
            if let Ok(Ok(_turn)) = timeout(question.within, runner.answers.acquire()).await {
                answer(&runner, question).await;
            }
        });
    }
}

async fn answer(runner: &Runner, mut question: Question) {
    let payload = payload(std::mem::take(&mut question.payload));
    let variables = [
        ("SERF_EVENT", QUERY),
        ("SERF_QUERY_NAME", &question.name),
        ("SERF_QUERY_LTIME", "0"),
        ("FOCA_FROM", &question.from.socket_addr().to_string()),
    ];
    let ran = runner.answer(&variables, payload).await;
    let mut text = ran.answer;
    if ran.outcome == Outcome::Ended {
        question.fail(1, "it took too long");
    } else if text.len() > ANSWER_BYTES_MAX {
        // No program must take it for the whole answer.
        text.truncate(ANSWER_BYTES_MAX - CUT.len());
        text.pop_if(|last| *last == b'\n');
        text.extend(CUT.as_bytes());
        question.fail(1, text);
    } else if ran.outcome == Outcome::Done {
        // It is short enough.
        let _ = question.answer(text);
    } else {
        question.fail(ran.code.try_into().unwrap_or(u8::MAX), text);
    }
}

/// Most shells read nothing from a line without an end.
fn payload(mut payload: Vec<u8>) -> Body {
    if payload.last().is_some_and(|last| *last != b'\n') {
        payload.push(b'\n');
    }
    payload.into()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;
    use std::{env, fs, process};

    use tokio::time::sleep;

    use super::*;
    use crate::daemon::node::alone;
    use crate::daemon::tasks::in_time;
    use crate::handlers::spec::parse_handler;

    #[tokio::test]
    async fn events_without_room_are_counted() {
        let handle = alone();
        let handler = parse_handler("user:deploy=true").expect("valid");
        let runner = Arc::new(Runner::new(handler, &handle, None));
        let (queue, events) = mpsc::channel(WAITING_MAX);
        let handlers = [(runner, queue)];
        for name in ["other", "deploy"] {
            for _ in 0..WAITING_MAX + 3 {
                let event = NamedEvent::new(name, "v2");
                tell(&handlers, handle.identity(), 1, &event);
            }
        }
        let [(runner, _)] = &handlers;
        let shown = serde_json::to_value(runner.counts.show(1, &runner.handler, None));
        assert_eq!(shown.expect("an object")["dropped"], 3);
        assert_eq!(events.len(), WAITING_MAX);
    }

    #[tokio::test]
    async fn eight_questions_are_answered_at_a_time() {
        let directory = env::temp_dir().join(format!("foca-agent-answers-{}", process::id()));
        fs::create_dir_all(&directory).expect("a folder");
        let [started, may_end] = ["started", "may-end"].map(|name| directory.join(name));
        let command = format!(
            "query:load=echo >> {started:?}; until test -e {may_end:?}; do sleep 0.05; done"
        );
        let handle = alone();
        let handler = parse_handler(&command).expect("valid");
        let (queue, _events) = mpsc::channel(1);
        let handlers = [(Arc::new(Runner::new(handler, &handle, None)), queue)];
        let mut questions = handle.questions();
        let asking = [(); 9].map(|()| {
            let handle = handle.clone();
            tokio::spawn(async move {
                let patience = Duration::from_secs(20);
                handle.ask(&handle.identity(), "load", b"", patience).await
            })
        });
        for _ in &asking {
            ask(&handlers, in_time(questions.next()).await.expect("it runs"));
        }
        let count = || fs::read(&started).map_or(0, |lines| lines.len());
        in_time(async {
            while count() < 8 {
                sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        sleep(Duration::from_millis(200)).await;
        assert_eq!(count(), 8);
        fs::write(&may_end, "").expect("a file");
        for answer in asking {
            assert_eq!(answer.await.expect("no panic"), Ok(Vec::new()));
        }
        assert_eq!(count(), 9);
        fs::remove_dir_all(&directory).expect("it is ours");
    }
}
