//! The send window: how many of its own events a node may have in flight.
//!
//! Members that start to send in the same instant know nothing of each other, so each starts as if
//! all were sending. Once peers have had time to notice a sender, its share follows its weight among
//! the recent senders. All members see about the same events, so the shares add up to the whole.
//!
//! Events beyond the window wait at their sender, because a long gossip queue would delay every
//! hop. A sender can only estimate its share, so members keep more than `EVENTS_MAX` events while
//! those are still spreading.

use alloc::collections::BTreeMap;
use core::num::NonZeroU32;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::age::BootTime;
use crate::config::EVENTS_MAX;
use crate::gossip::Replica;
use crate::store::key::Key;

/// Number of events in flight that all senders share. More would only wait in gossip queues.
const SHARED_EVENTS: usize = EVENTS_MAX / 4;

/// A sender's weight is the number of its recent events, up to this. Occasional senders thus take
/// little from a burst, and busy ones get equal shares.
const WEIGHT_MAX: usize = 8;

/// Maximum time that a sender gives its peers to notice it. This delays the rest of a burst.
const NOTICE_MAX: Duration = Duration::from_millis(400);

/// Number of times that a full window is checked while an event is gossiped.
const CHECKS_PER_FLIGHT: u32 = 6;

pub(super) struct Window {
    /// How long an event stays in flight for each of its bytes, at least.
    time_per_byte: Duration,
    /// When to check the window again, if events are waiting for it.
    pub(super) next_check: Option<Instant>,
    /// When the rate limit most recently dropped a response of this node.
    pub(super) limited_at: Option<BootTime>,
}

impl Window {
    /// Creates a window that lets events use half of the rate limit on responses, because each
    /// member relays about as many bytes as the cluster sends.
    pub(super) fn new(responses_bytes_per_second: NonZeroU32) -> Self {
        let bytes_per_second = responses_bytes_per_second.get().div_ceil(2);
        Self {
            time_per_byte: Duration::from_secs(SHARED_EVENTS as u64) / bytes_per_second,
            next_check: None,
            limited_at: None,
        }
    }

    /// Returns whether the rate limit has dropped a response within the last `period`.
    pub(super) fn was_limited(&self, now: BootTime, period: Duration) -> bool {
        self.limited_at
            .is_some_and(|limited| now.since(limited) < period)
    }

    /// Schedules the next check, because the window is full.
    pub(super) fn wait<I: Identity>(&mut self, now: Instant, replica: &Replica<I>) {
        self.next_check = Some(now + replica.gossip.duration() / CHECKS_PER_FLIGHT);
    }

    /// Returns how many more events this node may publish, given the stored `events`.
    pub(super) fn room<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
        &self,
        now: BootTime,
        events: impl Iterator<Item = Key>,
        replica: &Replica<I>,
        foca: &Foca<I, C, B>,
    ) -> usize {
        let notice = NOTICE_MAX.min(foca.config().probe_rtt);
        let mut in_flight = 0;
        let mut weights = BTreeMap::new();
        for event in events.filter_map(|key| replica.store.get(key)) {
            let held = event.age.map_or(Duration::MAX, |age| age.held(now));
            let transfer = self.time_per_byte * event.bytes.len() as u32;
            let is_in_flight = event.rounds_left > 0 || held < transfer;
            // An event counts for a little longer than its flight, or a sender would lose its share
            // between two checks.
            let flight = replica.gossip.duration().max(transfer).max(notice);
            if !is_in_flight && held > flight + flight / 4 {
                continue;
            }
            let is_local = event.owner == replica.local_id;
            in_flight += usize::from(is_local && is_in_flight);
            if !is_local || held >= notice {
                let weight = weights.entry(event.owner.addr()).or_insert(0);
                *weight = WEIGHT_MAX.min(*weight + 1);
            }
        }
        let equal_share = SHARED_EVENTS / (foca.members().len() + 1);
        let weighted_share = weights.get(replica.local_id.addr()).map_or(0, |weight| {
            SHARED_EVENTS * weight / weights.values().sum::<usize>()
        });
        // Peers that cannot fetch the earlier events yet would lose them to more.
        let share = if self.was_limited(now, NOTICE_MAX) {
            0
        } else {
            equal_share.max(weighted_share)
        };
        // The extra event lets a small share grow.
        (share + 1).saturating_sub(in_flight)
    }
}
