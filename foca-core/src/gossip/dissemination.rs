//! Gossip state and the outbound rate limit.

use core::time::Duration;

use crate::gossip::broadcasts::BroadcastQueue;
use crate::gossip::discovery::Discovery;
use crate::gossip::pacer::Pacer;
use crate::{Config, Instant};
use foca_base::token_bucket::TokenBucket;

/// How long probes and acks may use up the rate limit before it is refilled for other datagrams.
const STARVATION_MAX: Duration = Duration::from_secs(15);

/// Gossip pacing, the outbound rate limit, custom broadcasts and discovery backoff.
///
/// Fields that every datagram touches come first, for cache locality.
#[repr(C)]
pub(crate) struct Dissemination<K> {
    pub(crate) pacer: Pacer,
    /// Enforces `bytes_per_second_max`.
    rate_limit: TokenBucket,
    /// When a datagram last found room in `rate_limit`.
    had_room_at: Instant,
    pub(crate) broadcasts: BroadcastQueue<K>,
    /// Whether `rate_limit` has delayed a `Broadcast` since `broadcasts` was last found empty.
    pub(crate) has_backlog: bool,
    pub(crate) discovery: Discovery,
}

impl<K: PartialOrd> Dissemination<K> {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            pacer: Pacer::default(),
            rate_limit: TokenBucket::new(config.bytes_per_second_max),
            had_room_at: Instant::ZERO,
            broadcasts: BroadcastQueue::new(),
            has_backlog: false,
            discovery: Discovery::new(config),
        }
    }

    /// Applies a new configuration.
    pub(crate) fn configure(&mut self, now: Instant, config: &Config) {
        self.rate_limit
            .configure(now.as_micros(), config.bytes_per_second_max);
        self.discovery.clamp_backoff(config);
    }

    /// Charges a sent datagram to the rate limit.
    pub(crate) fn on_sent(&mut self, now: Instant, config: &Config, bytes: usize) {
        if self.has_room(now, config) {
            self.had_room_at = now;
        }
        self.rate_limit.charge(now.as_micros(), bytes);
        // Members that know only this node probe it every period, until it tells them of others.
        if self.had_room_at + STARVATION_MAX <= now {
            self.rate_limit = TokenBucket::new(config.bytes_per_second_max);
        }
    }

    /// Returns whether the rate limit allows a full-size datagram.
    pub(crate) fn has_room(&self, now: Instant, config: &Config) -> bool {
        self.rate_limit.available(now.as_micros()) >= config.datagram_bytes_max
    }

    /// Returns when the outbound rate limit next allows sending membership updates.
    ///
    /// Updates wait longer than other traffic, because up to half of the token bucket is reserved
    /// for probes and acks.
    pub(crate) fn updates_allowed_at(&self, now: Instant, config: &Config) -> Instant {
        let reserve = self.rate_limit.capacity_bytes() / 2;
        let bytes = config.datagram_bytes_max + reserve;
        Instant::from_micros(self.rate_limit.available_at(now.as_micros(), bytes))
    }
}
