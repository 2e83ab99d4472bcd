//! Incoming queries. A response is cached while the query's sender may retransmit. After that only
//! the query number is kept, to reject duplicates.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::Hasher as _;
use core::time::Duration;

use foca_core::{Identity, Instant};
use siphasher::sip::SipHasher24;

use crate::config::{INCOMING_QUERIES_MAX, QUERIES_PER_MEMBER_MAX, QUERY_TIME_MAX};
use crate::outbox::{Peer, Reply};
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
    /// A hash of the query's name and payload, which tells a retransmission from a reused number.
    digest: u64,
    /// When the cache entry expires.
    expires_at: Instant,
    response: Response<Box<[u8]>>,
}

pub(crate) struct IncomingQueries<I: Identity> {
    /// Cached responses, by sender address and query number.
    cache: BTreeMap<(I::Addr, u32), CacheEntry<I>>,
    /// The numbers of queries that have expired from `cache`.
    pub(crate) expired: ReplayFilter<I::Addr>,
    seed: u64,
    scan_at: Instant,
    /// Queries that the application has not read yet.
    unread: VecDeque<UserQuery<I>>,
    pub(crate) rejected: u64,
    pub(crate) stale: u64,
}

impl<I: Identity> IncomingQueries<I> {
    pub(crate) const fn new(seed: u64) -> Self {
        Self {
            cache: BTreeMap::new(),
            expired: ReplayFilter::new(),
            seed,
            scan_at: Instant::ZERO,
            unread: VecDeque::new(),
            rejected: 0,
            stale: 0,
        }
    }

    /// Handles an incoming query. Returns the reply to send immediately, if there is one.
    pub(crate) fn receive(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        query: Query<'_>,
    ) -> Option<Reply> {
        let addr = from.id.addr();
        let key = (addr.clone(), query.number);
        let digest = self.digest(&query);
        let cached = self.cache.get_mut(&key);
        match cached.filter(|entry| entry.digest == digest) {
            Some(_) if from.is_unverified() => return Some(Reply::Cached),
            Some(entry) => {
                entry.from = from.clone();
                return Some(Reply::Cached);
            }
            // The reply carries an address validation token.
            None if from.is_unverified() => return Some(Reply::Retry),
            // A ping has no effect, so a duplicate is harmless and nothing has to be remembered.
            None if query.name == PING_QUERY => return Some(Reply::Decline),
            None => {}
        }
        // The sender has reused a number, and would take any response to the earlier query for the
        // response to this one. So neither query gets one.
        if self.cache.remove(&key).is_some() {
            self.expired.insert(addr, query.number);
        }
        self.expire(now);
        if self.expired.contains(addr, query.number) {
            // No response: `Retry` would tell the sender that the query was never delivered.
            self.stale += 1;
            return None;
        }
        let sender_keys = (addr.clone(), 0)..=(addr.clone(), u32::MAX);
        let from_sender = self.cache.range(sender_keys);
        let open = from_sender.filter(|(_, entry)| entry.response == Response::Pending);
        let tracked = self.cache.len().max(self.unread.len());
        if tracked >= INCOMING_QUERIES_MAX || open.count() >= QUERIES_PER_MEMBER_MAX {
            self.rejected += 1;
            // Not `Retry`, because a retransmission may be accepted before the reply is sent.
            return Some(Reply::Cached);
        }
        let within = Duration::from_millis(query.millis.into()).min(QUERY_TIME_MAX);
        let entry = CacheEntry {
            from: from.clone(),
            digest,
            expires_at: now + within + CACHE_GRACE,
            response: Response::Pending,
        };
        self.cache.insert(key, entry);
        self.unread.push_back(UserQuery {
            from: from.id.clone(),
            name: query.name.into(),
            payload: query.payload.into(),
            within,
            number: query.number,
        });
        None
    }

    fn digest(&self, query: &Query<'_>) -> u64 {
        let mut hasher = SipHasher24::new_with_keys(self.seed, 5);
        hasher.write_u8(query.name.len() as u8);
        hasher.write(query.name.as_bytes());
        hasher.write(query.payload);
        hasher.finish()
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

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::SocketAddr;

    /// Rule: ASK-7
    #[test]
    fn unverified_sender_gets_only_its_own_response_and_evicts_none() {
        let mut incoming = IncomingQueries::new(1);
        let verified = Peer::unsolicited(SocketAddr::from(([10, 0, 0, 1], 7946)));
        let unverified = Peer {
            room: 100,
            ..verified
        };
        let mut receive = |from, payload| {
            let query = Query {
                number: 7,
                millis: 1_000,
                name: "load",
                payload,
            };
            incoming.receive(Instant::ZERO, from, query)
        };
        assert_eq!(receive(&verified, b"old"), None);
        assert_eq!(receive(&unverified, b"new"), Some(Reply::Retry));
        assert_eq!(receive(&unverified, b"old"), Some(Reply::Cached));
    }
}
