//! Incoming queries. A response is cached while the query's sender may retransmit. After that only
//! the query number is kept, to reject duplicates.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Identity, Instant};

use crate::config::{INCOMING_QUERIES_MAX, QUERIES_PER_MEMBER_MAX, QUERY_TIME_MAX};
use crate::outbox::Peer;
use crate::query::replay::ReplayFilter;
use crate::wire::query::{Query, Response};

/// How long a response stays cached after its query has timed out.
const CACHE_GRACE: Duration = Duration::from_secs(10);

/// The name of a built-in query for checking that a peer is reachable. The peer declines it
/// immediately, without involving its application.
///
/// For an active peer, every outcome except a timeout
/// ([`QueryError::NoAnswer`](crate::QueryError::NoAnswer)) shows that the peer responded.
pub const PING_QUERY: &str = "\0ping";

/// Minimum interval between scans for expired responses.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// A query received from a member.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct UserQuery<I> {
    /// The sender.
    pub from: I,
    /// The name of the query, which selects the handler.
    pub name: String,
    /// The request payload.
    pub payload: Vec<u8>,
    /// The time left until the sender times out.
    #[doc(alias = "timeout")]
    pub within: Duration,
    pub(crate) number: u32,
}

struct CacheEntry<I> {
    /// The query's sender, with the address validation token that it sent most recently.
    from: Peer<I>,
    /// When the cache entry expires.
    expires_at: Instant,
    response: Response<Box<[u8]>>,
}

pub(crate) struct IncomingQueries<I: Identity> {
    /// Cached responses, by sender address and query number.
    cache: BTreeMap<(I::Addr, u32), CacheEntry<I>>,
    /// The numbers of queries that have expired from `cache`.
    pub(crate) expired: ReplayFilter<I::Addr>,
    scan_at: Instant,
    /// Queries that the application has not read yet.
    unread: VecDeque<UserQuery<I>>,
    pub(crate) rejected: u64,
    pub(crate) stale: u64,
}

impl<I: Identity> IncomingQueries<I> {
    pub(crate) const fn new() -> Self {
        Self {
            cache: BTreeMap::new(),
            expired: ReplayFilter::new(),
            scan_at: Instant::ZERO,
            unread: VecDeque::new(),
            rejected: 0,
            stale: 0,
        }
    }

    /// Handles an incoming query. Returns whether to respond immediately, because the query is a
    /// retransmission or a ping, or because a limit was reached.
    pub(crate) fn receive(&mut self, now: Instant, from: &Peer<I>, query: Query<'_>) -> bool {
        let addr = from.id.addr();
        if let Some(entry) = self.cache.get_mut(&(addr.clone(), query.number)) {
            entry.from = from.clone();
            return true;
        }
        self.expire(now);
        if self.expired.contains(addr, query.number) {
            // No response: `Retry` would tell the sender that the query was never delivered.
            self.stale += 1;
            return false;
        }
        let sender_keys = (addr.clone(), 0)..=(addr.clone(), u32::MAX);
        let from_sender = self.cache.range(sender_keys);
        let open = from_sender.filter(|(_, entry)| entry.response == Response::Pending);
        let tracked = self.cache.len().max(self.unread.len());
        if tracked >= INCOMING_QUERIES_MAX || open.count() >= QUERIES_PER_MEMBER_MAX {
            self.rejected += 1;
            return true;
        }
        let within = Duration::from_millis(query.millis.into()).min(QUERY_TIME_MAX);
        let is_ping = query.name == PING_QUERY;
        let entry = CacheEntry {
            from: from.clone(),
            expires_at: now + within + CACHE_GRACE,
            response: match is_ping {
                true => Response::NoHandler,
                false => Response::Pending,
            },
        };
        self.cache.insert((addr.clone(), query.number), entry);
        if is_ping {
            return true;
        }
        self.unread.push_back(UserQuery {
            from: from.id.clone(),
            name: query.name.into(),
            payload: query.payload.into(),
            within,
            number: query.number,
        });
        false
    }

    /// Moves expired queries from the response cache to the replay filter.
    fn expire(&mut self, now: Instant) {
        if self.scan_at <= now {
            self.cache.retain(|(addr, number), entry| {
                let is_live = entry.expires_at > now;
                if !is_live {
                    self.expired.insert(addr, *number);
                }
                is_live
            });
            self.scan_at = now + SCAN_INTERVAL;
        }
    }

    /// Caches the response to a query and returns the peer to send it to. Returns `None` if the
    /// query has expired or already has a response.
    pub(crate) fn set_response(
        &mut self,
        query: &UserQuery<I>,
        response: Response<Box<[u8]>>,
    ) -> Option<Peer<I>> {
        let key = (query.from.addr().clone(), query.number);
        let entry = self.cache.get_mut(&key)?;
        if entry.response != Response::Pending {
            return None;
        }
        entry.response = response;
        Some(entry.from.clone())
    }

    /// Returns the cached response to a query. For an unknown query it returns `Retry`, which tells
    /// the sender to transmit the query again.
    pub(crate) fn get(&self, from: &I::Addr, number: u32) -> &Response<Box<[u8]>> {
        let entry = self.cache.get(&(from.clone(), number));
        entry.map_or(&Response::Retry, |entry| &entry.response)
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    pub(crate) fn pop(&mut self, now: Instant) -> Option<UserQuery<I>> {
        while let Some(mut query) = self.unread.pop_front() {
            let key = (query.from.addr().clone(), query.number);
            let entry = self.cache.get(&key);
            let left = entry.map_or(Duration::ZERO, |entry| entry.expires_at.duration_since(now));
            if left > CACHE_GRACE {
                query.within = query.within.min(left - CACHE_GRACE);
                return Some(query);
            }
        }
        None
    }
}
