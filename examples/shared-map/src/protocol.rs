// SPDX-License-Identifier: CC0-1.0
//! The map's requests: how a member sends them, and how it responds.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::iter;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foca_runtime::{NodeId, Query, QueryError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::large::LargeQueries;
use crate::messages::{Compared, Fetched, Merged, RANGES_MAX, Request, Response};
use crate::outbox::Outbox;
use crate::replica::Replica;
use crate::store::{Id, Record, Store};
use crate::wire::{decode, encode};

/// The values of the map's tag.
pub(crate) const SYNCING: &str = "syncing";
pub(crate) const SYNCED: &str = "synced";

/// The size of a pushed batch. A writer holds one for each peer.
const PUSH_BYTES: usize = 512 << 10;

/// The size of a fetched batch. Each costs several round trips, until its window has grown.
const FETCH_BYTES: usize = 3 << 20;

/// The size after a failure, because one late part discards a whole batch. Smaller batches are
/// slower on a lossy link too: each waits for its unluckiest part.
const RETRY_BYTES: usize = 512 << 10;

const TIMEOUT: Duration = Duration::from_secs(15);

/// A `Fetch` gets its response only once the records have arrived.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

type Batch = BTreeMap<Id, Arc<Record>>;

pub(crate) struct Protocol {
    pub(crate) replica: Replica,
    pub(crate) outbox: Outbox,
    pub(crate) queries: Arc<LargeQueries>,
    /// The peers whose `Fetch` is in progress. Each may have one, because a batch takes memory.
    fetching: Mutex<BTreeSet<NodeId>>,
    /// The peers that get small batches until they have all, because one has failed.
    retrying: Mutex<BTreeSet<NodeId>>,
}

impl Protocol {
    pub(crate) fn new(replica: Replica, outbox: Outbox, queries: Arc<LargeQueries>) -> Self {
        Self {
            replica,
            outbox,
            queries,
            fetching: Mutex::default(),
            retrying: Mutex::default(),
        }
    }

    /// Returns the active peers that have this map, with the value of their tag.
    pub(crate) fn peers(&self) -> BTreeMap<NodeId, String> {
        let view = self.queries.node.view();
        view.iter()
            .filter(|member| !member.is_me)
            .filter_map(|peer| Some((peer.id, peer.tags().get(&self.replica.name)?.clone())))
            .collect()
    }

    /// Sends a peer its queued writes, oldest first. After a failure, it has to pull the rest.
    pub(crate) async fn push(&self, peer: NodeId) {
        while !self.outbox.finish(peer) {
            let mut batch = Batch::new();
            self.outbox.update(peer, |ids| {
                let oldest_first = iter::from_fn(|| ids.pop_first());
                batch = self.batch(&self.replica.store(), oldest_first, PUSH_BYTES);
            });
            if self.send(peer, &batch).await.is_err() {
                self.outbox.update(peer, BTreeSet::clear);
            }
        }
    }

    /// Returns the records of `ids`, up to the one that takes the batch beyond `bytes_max`.
    fn batch(&self, store: &Store, ids: impl Iterator<Item = Id>, bytes_max: usize) -> Batch {
        // On a slow link, a full batch would outlast the timeout of a `Fetch`.
        let bytes_max = bytes_max.min(self.queries.bytes_per_second as usize / 2);
        let (mut batch, mut bytes) = (Batch::new(), 0);
        for (id, record) in ids.filter_map(|id| store.records.get_key_value(&id)) {
            batch.insert(*id, Arc::clone(record));
            bytes += record.memory();
            if bytes > bytes_max {
                break;
            }
        }
        batch
    }

    async fn send(&self, peer: NodeId, batch: &Batch) -> Result<(), QueryError> {
        if batch.is_empty() {
            return Ok(());
        }
        let records = batch.values().map(Arc::as_ref).collect();
        let Merged = self.request(peer, Request::Merge(records)).await?;
        let mut store = self.replica.store();
        for id in batch.keys() {
            store.undelivered.remove(id);
        }
        Ok(())
    }

    /// Sends a request, and logs why if it fails.
    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        peer: NodeId,
        request: Request<&Record>,
    ) -> Result<T, QueryError> {
        let replica = &self.replica;
        let is_fetch = matches!(request, Request::Fetch { .. });
        let timeout = if is_fetch { FETCH_TIMEOUT } else { TIMEOUT };
        let (payload, sent_at) = (encode(&request), replica.time());

        let query = self.queries.query(&peer, &replica.name, &payload, timeout);
        let response = query.await.inspect_err(|error| match error {
            // The node reports departures itself.
            QueryError::Down | QueryError::Stopped => {}
            QueryError::Unanswered => replica.warn(
                "a peer has the map's tag but declines its queries",
                format_args!("{peer} must pass every `queries()` stream through `Map::handle`"),
            ),
            _ => replica.warn("a request failed", format_args!("{peer}: {error}")),
        })?;
        let Ok((Response { time, body }, _)) = decode(&response) else {
            replica.warn("a response is damaged", peer);
            return Err(QueryError::NoAnswer);
        };

        // The peer read its clock at some point between our two readings.
        let ahead = replica.excess_skew(replica.time(), time);
        if let Some(seconds) = ahead.or(replica.excess_skew(time, sent_at)) {
            let direction = if ahead.is_some() { "ahead" } else { "behind" };
            let detail = format!("{peer} is {seconds} s {direction}");
            replica.warn("clocks differ, so writes can lose or expire early", detail);
        }
        Ok(body)
    }

    /// Handles a part of a request.
    pub(crate) async fn respond(&self, part: Query) {
        let Some(query) = self.queries.assemble(part).await else {
            return;
        };
        match self.response(query.from, &query.payload).await {
            Ok(response) => drop(query.respond(response)),
            Err(error) => query.fail(1, error.to_string()),
        }
    }

    async fn response(&self, peer: NodeId, request: &[u8]) -> Result<Vec<u8>, Box<dyn Error>> {
        let (request, _) = decode(request)?;
        Ok(match request {
            Request::Merge(records) => {
                self.replica.merge(records, peer)?;
                self.encode_response(Merged)
            }
            Request::Compare(ranges) => self.encode_response(self.handle_compare(&ranges)),
            Request::Fetch { range, known } => {
                self.encode_response(self.handle_fetch(peer, range, known).await?)
            }
        })
    }

    fn encode_response(&self, body: impl Serialize) -> Vec<u8> {
        let time = self.replica.time();
        encode(&Response { time, body })
    }

    fn handle_compare(&self, ranges: &[(Range<Id>, u64)]) -> Compared {
        let store = self.replica.store();
        let has_more = |(range, theirs): &(Range<Id>, u64)| {
            let ours = store.digest(range);
            ours != 0 && ours != *theirs
        };
        let has_more = ranges.iter().take(RANGES_MAX).map(has_more).collect();
        Compared { has_more }
    }

    async fn handle_fetch(
        &self,
        peer: NodeId,
        range: Range<Id>,
        known: BTreeSet<u64>,
    ) -> Result<Fetched, Box<dyn Error>> {
        if !self.fetching.lock().expect("not poisoned").insert(peer) {
            return Err("an earlier fetch is still in progress".into());
        }

        let is_retry = self.retrying.lock().expect("not poisoned").remove(&peer);
        let bytes_max = if is_retry { RETRY_BYTES } else { FETCH_BYTES };

        // Newest first, so that a concurrent push does not send the same records.
        let (batch, has_more) = {
            let store = self.replica.store();
            let ids = store.ids_in(&range).rev();
            let mut missing = ids.filter(|id| !known.contains(&id.hash));
            let batch = self.batch(&store, &mut missing, bytes_max);
            (batch, missing.next().is_some())
        };
        let sent = self.send(peer, &batch).await;
        self.fetching.lock().expect("not poisoned").remove(&peer);
        if sent.is_err() || (is_retry && has_more) {
            let active = self.peers();
            let mut retrying = self.retrying.lock().expect("not poisoned");
            retrying.retain(|peer| active.contains_key(peer));
            retrying.insert(peer);
        }
        sent?;

        // These records need no push any more.
        for id in batch.keys() {
            self.outbox.update(peer, |ids| _ = ids.remove(id));
        }
        let rest_end = batch.keys().next().copied().filter(|_| has_more);
        Ok(Fetched { rest_end })
    }
}
