//! Carries the lease of `standby` from one agent to another.
//!
//! A lease travels as the time of its last confirmation, on the heir's clock. The sender reads that
//! clock first and its own afterwards, so any delay makes the lease look older, and never newer.

use std::mem::take;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foca_agent_os::mutex::lock;
use foca_runtime_tokio::{Handle, NodeId, Query, QueryError};
use serde::{Deserialize, Serialize};
use tracing::info;

/// Name of the built-in query that reads an agent's clock, and can carry a lease.
pub(crate) const LEASE_QUERY: &str = "_lease";

/// The time for both queries. It is below the wrapper's timeout, so that it learns the cause.
const TIMEOUT: Duration = Duration::from_millis(900);

#[derive(Deserialize, Serialize)]
struct Offer {
    confirmed_at: u64,
}

#[derive(Deserialize, Serialize)]
struct Clock {
    now: u64,
}

/// Clones share the inbox.
#[derive(Clone)]
pub struct LeaseExchange {
    /// The clock that this agent shares with its wrapper.
    clock: fn() -> Duration,
    inbox: Arc<Mutex<Inbox>>,
}

#[derive(Default)]
struct Inbox {
    /// Only a later lease is accepted, so a repeated one does nothing.
    latest: Duration,
    is_unclaimed: bool,
}

impl LeaseExchange {
    /// Creates an exchange whose leases are timed by `clock`.
    pub fn new(clock: fn() -> Duration) -> Self {
        let inbox = Arc::default();
        Self { clock, inbox }
    }

    /// Gives a lease to `heir`. It may have arrived even if this fails. A query names a generation,
    /// so a restarted agent cannot receive it again.
    pub(crate) async fn send(
        &self,
        handle: &Handle,
        heir: &NodeId,
        confirmed_at: Duration,
    ) -> Result<(), QueryError> {
        let deadline = (self.clock)() + TIMEOUT;
        let response = handle.query(heir, LEASE_QUERY, &[], TIMEOUT).await?;
        let theirs: Clock = serde_json::from_slice(&response).or(Err(QueryError::Unanswered))?;

        let now = (self.clock)();
        let age = now.saturating_sub(confirmed_at);
        let confirmed_at = millis(Duration::from_millis(theirs.now).saturating_sub(age));
        let offer = serde_json::to_vec(&Offer { confirmed_at }).unwrap_or_default();
        let time_left = deadline.saturating_sub(now);
        handle
            .query(heir, LEASE_QUERY, &offer, time_left)
            .await
            .map(drop)
    }

    /// Handles a query in which a peer offers or gives a lease.
    pub fn handle_query(&self, query: Query) {
        let now = (self.clock)();
        if let Ok(Offer { confirmed_at }) = serde_json::from_slice(&query.payload) {
            let confirmed_at = Duration::from_millis(confirmed_at);
            let sender = query.from.socket_addr();
            let mut inbox = lock(&self.inbox);
            if inbox.latest < confirmed_at && confirmed_at <= now {
                info!("received the lease of {sender}");
                inbox.latest = confirmed_at;
                inbox.is_unclaimed = true;
            } else {
                info!("no handover: the lease of {sender} is outdated or invalid");
            }
        }
        let _ = query.respond(serde_json::to_vec(&Clock { now: millis(now) }).unwrap_or_default());
    }

    /// Returns a received lease, to one caller only.
    pub fn claim(&self) -> Option<Duration> {
        let mut inbox = lock(&self.inbox);
        take(&mut inbox.is_unclaimed).then_some(inbox.latest)
    }
}

/// Rounds down, which shortens a lease.
fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or_default()
}
