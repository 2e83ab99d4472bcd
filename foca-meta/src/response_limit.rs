//! The rate limit on responses, which queries share with metadata and events.
//!
//! Either kind of traffic can use the whole rate, and neither can take the other's half.

use core::num::NonZeroU32;
use core::time::Duration;

use foca_base::token_bucket::TokenBucket;
use foca_core::Instant;

pub(crate) struct ResponseLimit {
    bucket: TokenBucket,
    /// When half of the rate has allowed the latest response to a query.
    share_until: Instant,
}

impl ResponseLimit {
    pub(crate) fn new(bytes_per_second: NonZeroU32) -> Self {
        Self {
            bucket: TokenBucket::new(Some(bytes_per_second)),
            share_until: Instant::ZERO,
        }
    }

    /// Returns whether a response about metadata or events may be sent.
    pub(crate) fn has_room(&self, now: Instant) -> bool {
        self.bucket.available(now.as_micros()) > 0
    }

    /// Returns when a response to a query may be sent. Beyond their share, these responses leave
    /// half of the burst to the others, which are dropped instead of waiting.
    pub(crate) fn query_deadline(&self, now: Instant) -> Instant {
        let reserve = self.bucket.capacity_bytes() / 2;
        let has_spare = self.bucket.available_at(now.as_micros(), reserve + 1);
        Instant::from_micros(has_spare).min(self.share_until)
    }

    pub(crate) fn charge(&mut self, now: Instant, bytes: usize, is_query: bool) {
        self.bucket.charge(now.as_micros(), bytes);
        if is_query {
            let rate = self.bucket.capacity_bytes() as u32;
            self.share_until = now + Duration::from_secs(2 * bytes as u64) / rate;
        }
    }
}
