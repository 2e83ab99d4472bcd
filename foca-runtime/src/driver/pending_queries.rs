//! Outgoing queries that tasks are waiting on.

use std::collections::BTreeMap;
use std::sync::Arc;

use foca_meta::QueryError;

use crate::notify::Watched;

pub(crate) type QueryResult = Result<Vec<u8>, QueryError>;

/// A one-shot slot through which a task receives the response to its query.
pub(crate) type ResponseSlot = Arc<Watched<Option<QueryResult>>>;

/// The tasks waiting for responses, by query ID.
#[derive(Default)]
pub(crate) struct PendingQueries {
    pub(crate) waiting: BTreeMap<u32, ResponseSlot>,
}

impl PendingQueries {
    /// Pairs responses with their tasks, so that they can be delivered outside the node lock. If the
    /// driver `has_ended`, all other queries fail.
    pub(crate) fn complete(
        &mut self,
        responses: Vec<(u32, QueryResult)>,
        has_ended: bool,
    ) -> CompletedQueries {
        let mut completed = Vec::new();
        for (query_id, response) in responses {
            completed.extend(self.waiting.remove(&query_id).map(|task| (task, response)));
        }
        if has_ended {
            let tasks = std::mem::take(&mut self.waiting).into_values();
            completed.extend(tasks.map(|task| (task, Err(QueryError::Stopped))));
        }
        CompletedQueries(completed)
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
