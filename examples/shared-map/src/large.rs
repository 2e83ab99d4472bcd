// SPDX-License-Identifier: CC0-1.0
//! Queries whose payload exceeds one datagram.
//!
//! Each part is an ordinary query, so foca retransmits and encrypts it. The last part follows once
//! all others are acknowledged, and gets the application's response.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foca_runtime::{Handle, NodeId, Query, QueryError};
use futures_util::stream::{self, BoxStream, FuturesUnordered, StreamExt};
use serde::{Deserialize, Serialize};

use crate::clock::Clock;
use crate::pacer::Pacer;
use crate::window::Window;
use crate::wire::{decode, encode};

/// Maximum size of a large query's payload.
pub const PAYLOAD_BYTES_MAX: usize = 4 << 20;

/// A rate for a LAN: it needs an uplink of 400 Mbit/s.
pub const DEFAULT_BYTES_PER_SECOND: u32 = 25_000_000;

/// Payload per part. The rest of a datagram of 1 KiB is for the query's name and headers.
const PART_BYTES: usize = 832;

/// An allowance for what headers, encryption, UDP and IP add to a part or a response.
const OVERHEAD_BYTES: usize = 160;

/// The intervals at which foca retransmits a query.
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// Limits on incomplete payloads. Beyond them, the one that has been idle longest is discarded.
const INCOMPLETE_MAX: usize = 1_024;
const INCOMPLETE_BYTES_MAX: usize = 8 * PAYLOAD_BYTES_MAX;

#[derive(Deserialize, Serialize)]
struct Header {
    number: u32,
    index: usize,
    is_last: bool,
}

struct Incomplete {
    from: NodeId,
    number: u32,
    parts: BTreeMap<usize, Vec<u8>>,
}

/// Sends and receives queries of up to 4 MiB. Create one per node, and share it between maps and
/// your own queries, because it holds the rate limit.
pub struct LargeQueries {
    pub(crate) node: Handle,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) bytes_per_second: u32,
    requests: Pacer,
    responses: Pacer,
    next_number: AtomicU32,
    open_windows: AtomicUsize,
    incomplete: Mutex<VecDeque<Incomplete>>,
}

impl LargeQueries {
    /// Creates an instance that sends at most `bytes_per_second`, to all peers together.
    pub fn new(node: &Handle, clock: impl Clock, bytes_per_second: u32) -> Arc<Self> {
        // Responses have their own share, because a peer retransmits if they wait behind parts.
        let for_responses = bytes_per_second / 5;
        Arc::new(Self {
            node: node.clone(),
            bytes_per_second,
            requests: Pacer::new(bytes_per_second - for_responses, clock.now()),
            responses: Pacer::new(for_responses, clock.now()),
            clock: Arc::new(clock),
            next_number: AtomicU32::new(0),
            open_windows: AtomicUsize::new(0),
            incomplete: Mutex::default(),
        })
    }

    /// Works like [`Handle::query`], but the receiver must call [`assemble`](Self::assemble).
    /// `timeout` applies to each part, and the response is still limited to 1 KiB.
    pub async fn query(
        &self,
        to: &NodeId,
        name: &str,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<Vec<u8>, QueryError> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(QueryError::TooLong);
        }

        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let last = payload.len().saturating_sub(1) / PART_BYTES;
        let paced_part = |index| async move {
            let mut part = encode(&Header {
                number,
                index,
                is_last: index == last,
            });
            part.extend(payload.chunks(PART_BYTES).nth(index).unwrap_or_default());
            self.requests.wait(&*self.clock, cost(name, &part)).await;
            part
        };

        // Only one part of each query waits for the rate limit, so concurrent queries take turns.
        let parts = stream::iter(0..last).then(paced_part);
        self.send_all(to, name, parts.boxed(), timeout).await?;
        self.send(to, name, paced_part(last).await, timeout).await
    }

    /// Sends parts as fast as the window allows, and waits until all are acknowledged.
    async fn send_all(
        &self,
        to: &NodeId,
        name: &str,
        parts: BoxStream<'_, Vec<u8>>,
        timeout: Duration,
    ) -> Result<(), QueryError> {
        let timed_send = |part| async move {
            let sent_at = self.clock.now();
            let response = self.send(to, name, part, timeout).await;
            response.map(|_| self.clock.now() - sent_at)
        };

        let mut parts = parts.fuse();
        let mut window = Window::open(&self.open_windows);
        let mut in_flight = FuturesUnordered::new();
        loop {
            let has_room = in_flight.len() < window.size();
            tokio::select! {
                biased;
                Some(round_trip) = in_flight.next() => window.on_response(round_trip?),
                Some(part) = parts.next(), if has_room => in_flight.push(timed_send(part)),
                else => return Ok(()),
            }
        }
    }

    /// Sends a part. foca's retransmissions count towards the rate, or they would keep a congested
    /// link full.
    async fn send(
        &self,
        to: &NodeId,
        name: &str,
        part: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, QueryError> {
        let mut response = pin!(self.node.query(to, name, &part, timeout));
        let mut backoff = BACKOFF_MIN;
        loop {
            tokio::select! {
                biased;
                response = &mut response => return response,
                () = self.clock.sleep(backoff) => {}
            }
            self.requests.reserve(&*self.clock, cost(name, &part));
            backoff = BACKOFF_MAX.min(backoff * 2);
        }
    }

    /// Takes a part of a large query. If it is the last, returns the query with its whole payload.
    /// This waits only while peers together send faster than the rate limit can acknowledge.
    pub async fn assemble(&self, mut query: Query) -> Option<Query> {
        self.responses.wait(&*self.clock, OVERHEAD_BYTES).await;
        match self.add_part(query.from, &query.payload) {
            Ok(Some(payload)) => {
                query.payload = payload;
                return Some(query);
            }
            Ok(None) => drop(query.respond([])),
            Err(error) => query.fail(1, error),
        }
        None
    }

    fn add_part(&self, from: NodeId, part: &[u8]) -> Result<Option<Vec<u8>>, String> {
        let (header, data) = decode::<Header>(part).map_err(|error| error.to_string())?;
        let Header { number, index, .. } = header;
        let end = index.saturating_mul(PART_BYTES).saturating_add(data.len());
        if data.len() > PART_BYTES || end > PAYLOAD_BYTES_MAX {
            return Err("the part is out of bounds".into());
        }

        let mut all = self.incomplete.lock().expect("not poisoned");
        let is_same = |query: &Incomplete| (query.from, query.number) == (from, number);
        let earlier = all.iter().position(is_same).and_then(|at| all.remove(at));
        let mut parts = earlier.map(|query| query.parts).unwrap_or_default();
        parts.insert(index, data.to_vec());
        if header.is_last {
            if !parts.keys().copied().eq(0..=index) {
                return Err("too many large queries at once; earlier parts were discarded".into());
            }
            return Ok(Some(parts.into_values().flatten().collect()));
        }

        // The query moves to the back, so the front has been idle longest.
        all.push_back(Incomplete {
            from,
            number,
            parts,
        });
        let bytes = |query: &Incomplete| query.parts.len() * PART_BYTES;
        while all.len() > INCOMPLETE_MAX || INCOMPLETE_BYTES_MAX < all.iter().map(bytes).sum() {
            all.pop_front();
        }
        Ok(None)
    }
}

fn cost(name: &str, part: &[u8]) -> usize {
    OVERHEAD_BYTES + name.len() + part.len()
}
