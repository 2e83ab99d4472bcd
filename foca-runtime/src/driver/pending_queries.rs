//! Outgoing queries that tasks are waiting on.

use std::collections::BTreeMap;
use std::sync::Arc;

use foca_meta::QueryError;

use crate::notify::Watched;

pub(crate) type Answer = Result<Vec<u8>, QueryError>;

/// A one-shot slot through which a task receives the response to its query.
pub(crate) type Letterbox = Arc<Watched<Option<Answer>>>;

/// The tasks waiting for responses, by query ID, and the responses not yet delivered.
#[derive(Default)]
pub(crate) struct Asking {
    pub(crate) waiting: BTreeMap<u32, Letterbox>,
    answered: Vec<(Letterbox, Answer)>,
}

impl Asking {
    /// Queues the result of a query for its waiting task, if any.
    pub(crate) fn end(&mut self, number: u32, answer: Answer) {
        let waiting = self.waiting.remove(&number);
        self.answered.extend(waiting.map(|task| (task, answer)));
    }

    /// Fails all pending queries, because the driver has stopped.
    pub(crate) fn end_all(&mut self) {
        for task in std::mem::take(&mut self.waiting).into_values() {
            self.answered.push((task, Err(QueryError::Stopped)));
        }
    }

    /// Takes the completed responses, so that they can be delivered outside the node lock.
    pub(crate) fn take(&mut self) -> Answered {
        Answered(std::mem::take(&mut self.answered))
    }
}

#[must_use]
pub(crate) struct Answered(Vec<(Letterbox, Answer)>);

impl Answered {
    pub(crate) fn deliver(self) {
        for (task, answer) in self.0 {
            task.change(|it| *it = Some(answer));
        }
    }
}
