//! Outgoing queries that tasks are waiting on.

use std::collections::BTreeMap;
use std::sync::Arc;

use foca_meta::QueryError;

use crate::notify::Watched;

pub(crate) type QueryResult = Result<Vec<u8>, QueryError>;

/// A one-shot slot through which a task receives the response to its query.
pub(crate) type ResponseSlot = Arc<Watched<Option<QueryResult>>>;

/// The tasks waiting for responses, by query ID, and the responses not yet delivered.
#[derive(Default)]
pub(crate) struct PendingQueries {
    pub(crate) waiting: BTreeMap<u32, ResponseSlot>,
    completed: Vec<(ResponseSlot, QueryResult)>,
}

impl PendingQueries {
    /// Queues the result of a query for its waiting task, if any.
    pub(crate) fn end(&mut self, query_id: u32, response: QueryResult) {
        let waiting = self.waiting.remove(&query_id);
        self.completed.extend(waiting.map(|task| (task, response)));
    }

    /// Fails all pending queries, because the driver has stopped.
    pub(crate) fn end_all(&mut self) {
        for task in std::mem::take(&mut self.waiting).into_values() {
            self.completed.push((task, Err(QueryError::Stopped)));
        }
    }

    /// Takes the completed responses, so that they can be delivered outside the node lock.
    pub(crate) fn take(&mut self) -> CompletedQueries {
        CompletedQueries(std::mem::take(&mut self.completed))
    }
}

#[must_use]
pub(crate) struct CompletedQueries(Vec<(ResponseSlot, QueryResult)>);

impl CompletedQueries {
    pub(crate) fn deliver(self) {
        for (task, response) in self.0 {
            task.change(|slot| *slot = Some(response));
        }
    }
}
