//! What other members ask and tell this agent. Nothing else in the agent reads their questions and named events.

use std::time::Duration;

use foca_runtime_tokio::{AnyEvent, Handle, NamedEvent, NodeId, Question, Questions, UserEvents};
use tokio::time::Instant;

use crate::daemon::forget::forget;
use crate::daemon::status::{STATUS, Status};

/// Questions and events whose names begin like this are the agent's own. No command or handler can have them.
pub(crate) const OWN: char = '_';

/// How long an answer about this agent is used again. Each one looks at all members.
const STATUS_TIME: Duration = Duration::from_millis(200);

pub(crate) struct Answering {
    handle: Handle,
    questions: Questions,
    events: UserEvents<NodeId, AnyEvent>,
    status: Option<(Instant, Vec<u8>)>,
}

impl Answering {
    /// No question and no event is missed from now on.
    pub(crate) fn begin(handle: &Handle) -> Self {
        Self {
            handle: handle.clone(),
            questions: handle.questions(),
            events: handle.user_events(),
            status: None,
        }
    }

    /// Answers until the member ends. What is not the agent's own goes to these two, which return at once: questions, and
    /// events with their senders and Lamport times. If a question is dropped, its member is told that nobody answers.
    pub(crate) async fn follow(
        mut self,
        mut on_question: impl FnMut(Question),
        mut on_event: impl FnMut(NodeId, u32, NamedEvent),
    ) {
        loop {
            tokio::select! {
                question = self.questions.next() => match question {
                    Some(question) if question.name.starts_with(OWN) => self.answer(question),
                    Some(question) => on_question(question),
                    None => return,
                },
                Some(received) = self.events.next() => match received.value.0 {
                    Some(event) if event.name.starts_with(OWN) => {
                        forget(&self.handle, &event, &received.from);
                    }
                    Some(event) => on_event(received.from, received.time, event),
                    None => {}
                },
            }
        }
    }

    fn answer(&mut self, question: Question) {
        if question.name != STATUS {
            return;
        }
        let now = Instant::now();
        let status = self.status.take_if(|(until, _)| now < *until);
        let (until, status) =
            status.unwrap_or_else(|| (now + STATUS_TIME, Status::of(&self.handle).into_json()));
        // The asking member is told if it does not fit.
        let _ = question.answer(&status);
        self.status = Some((until, status));
    }
}

#[cfg(test)]
mod tests {
    use foca_runtime_tokio::AskError;
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;
    use crate::daemon::node::alone;
    use crate::daemon::tasks::in_time;

    #[tokio::test]
    async fn only_what_is_not_the_agents_own_is_passed_on() {
        let handle = alone();
        let me = handle.identity();
        let (told, mut events) = unbounded_channel();
        let load = |question: Question| {
            if question.name == "load" {
                question.answer("0.7").expect("short");
            }
        };
        let tell = move |from, _, event| told.send((from, event)).expect("a reader");
        tokio::spawn(Answering::begin(&handle).follow(load, tell));

        let patience = Duration::from_secs(20);
        let ask = |name| handle.ask(&me, name, b"", patience);
        assert_eq!(ask("load").await, Ok(b"0.7".to_vec()));
        for name in ["other", "_other"] {
            assert_eq!(ask(name).await, Err(AskError::Unanswered), "{name}");
        }
        let status = ask(STATUS).await.expect("an answer");
        let status: Status = serde_json::from_slice(&status).expect("valid");
        assert_eq!((status.members, status.stalls), (1, 0));
        for name in ["_own", "deploy"] {
            let event = NamedEvent::new(name, "v2");
            handle.send_event(&event).expect("short");
        }
        let expected = (me, NamedEvent::new("deploy", "v2"));
        assert_eq!(in_time(events.recv()).await, Some(expected));
    }
}
