//! Outgoing queries that tasks are waiting on.

use std::collections::BTreeMap;
use std::sync::Arc;

use foca_meta::QueryError;

use crate::engine::QueryResult;
use crate::notify::Watched;

/// A one-shot slot through which a task receives the response to its query.
type ResponseSlot = Arc<Watched<Option<QueryResult>>>;

/// The tasks waiting for responses, by query ID.
#[derive(Default)]
pub(crate) struct PendingQueries(BTreeMap<u32, ResponseSlot>);

impl PendingQueries {
    /// Registers a query, and returns the slot that will receive its result.
    pub(crate) fn insert(&mut self, query_id: u32) -> ResponseSlot {
        let slot = Watched::new(None);
        self.0.insert(query_id, Arc::clone(&slot));
        slot
    }

    /// Stops waiting for a query. Returns whether it was still pending.
    pub(crate) fn cancel(&mut self, query_id: u32) -> bool {
        self.0.remove(&query_id).is_some()
    }

    /// Pairs responses with the tasks that wait for them.
    pub(crate) fn complete(&mut self, responses: Vec<(u32, QueryResult)>) -> CompletedQueries {
        let completed = responses
            .into_iter()
            .filter_map(|(query_id, response)| Some((self.0.remove(&query_id)?, response)));
        CompletedQueries(completed.collect())
    }

    /// Fails all queries, because the driver has stopped.
    pub(crate) fn fail_all(&mut self) -> CompletedQueries {
        let slots = std::mem::take(&mut self.0).into_values();
        CompletedQueries(slots.map(|slot| (slot, Err(QueryError::Stopped))).collect())
    }
}

/// Results to deliver once the node lock is released, because wakers are foreign code.
#[must_use]
pub(crate) struct CompletedQueries(Vec<(ResponseSlot, QueryResult)>);

impl CompletedQueries {
    pub(crate) fn deliver(self) {
        for (slot, response) in self.0 {
            slot.change(|slot| *slot = Some(response));
        }
    }
}
