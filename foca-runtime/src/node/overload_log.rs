//! Warnings about limits that keep refusing or delaying queries, events or metadata.

use std::time::Duration;

use foca_core::Instant;
use foca_meta::MetaStats;

use crate::log_throttle::LogThrottle;

/// Minimum interval between samples. A refused query is retransmitted at least this often.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// A limit is reported once it was reached in this many consecutive intervals.
const INTERVALS_MIN: u8 = 3;

struct Limit {
    counter: fn(&MetaStats) -> u64,
    warning: &'static str,
}

const LIMITS: [Limit; 7] = [
    Limit {
        counter: |stats| stats.answers_limited,
        warning: "responses to queries, or to requests for metadata and events, are delayed or dropped by the rate \
                  limit (answers_limited): serve large and frequent requests on a port of your own, or in Rust raise \
                  `answers_bytes_per_second`, and `bytes_per_second_max` if it is set",
    },
    Limit {
        // A burst only waits at its sender for a moment, and no handler could avoid that.
        counter: |stats| stats.questions_refused - stats.queries_refused_in_bursts,
        warning: "incoming queries are refused, because 32 of one peer (QUERIES_PER_MEMBER_MAX) or its share of \
                  4,096 (INCOMING_QUERIES_MAX) await a response (questions_refused): respond faster, or send fewer at once",
    },
    Limit {
        counter: |stats| stats.queries_cache_full,
        warning: "incoming queries are refused, because the response cache of 32 MiB is full (queries_cache_full): \
                  use smaller responses or shorter timeouts, or serve them on a port of your own",
    },
    Limit {
        counter: |stats| stats.queries_rejected,
        warning: "outgoing queries are rejected, because about 16,384 (OUTGOING_QUERIES_MAX) await a response \
                  (queries_rejected): send fewer, or use shorter timeouts",
    },
    Limit {
        counter: |stats| stats.events_rejected,
        warning: "user events are rejected, because too many were just accepted or are waiting (EVENTS_PENDING_MAX, \
                  events_rejected): a cluster carries about 100 a second, so combine them or send fewer",
    },
    Limit {
        counter: |stats| stats.values_refused,
        warning: "peers' metadata is rejected, because the store is full (values_refused): make it smaller, or raise \
                  `values_bytes_max`",
    },
    Limit {
        // Only a member that changes its metadata many times a second gets this far.
        counter: |stats| stats.changes_unversioned,
        warning: "peers may keep this member's old tags and metadata, because it has used all 2^32 versions \
                  (changes_unversioned): restart it",
    },
];

#[derive(Default)]
struct Streak {
    /// The counter at the previous sample.
    count: u64,
    intervals: u8,
    log: LogThrottle,
}

#[derive(Default)]
pub(super) struct OverloadLog {
    next_sample: Instant,
    streaks: [Streak; LIMITS.len()],
}

impl OverloadLog {
    /// Takes a sample if one is due. It needs no timer, because a node under load is not idle.
    pub(super) fn check(&mut self, now: Instant, stats: impl FnOnce() -> MetaStats) {
        if now < self.next_sample {
            return;
        }
        self.next_sample = now + SAMPLE_INTERVAL;
        let stats = stats();
        for (limit, streak) in LIMITS.iter().zip(&mut self.streaks) {
            let count = (limit.counter)(&stats);
            streak.intervals = if count > streak.count {
                streak.intervals.saturating_add(1)
            } else {
                0
            };
            streak.count = count;
            if streak.intervals >= INTERVALS_MIN && streak.log.admit(now) {
                tracing::warn!("{}", limit.warning);
            }
        }
    }
}
