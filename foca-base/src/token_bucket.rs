//! A token bucket that limits the bytes sent per second.

use core::num::NonZeroU32;

/// Balances are in millionths of a byte, so that one byte per second adds one unit per microsecond.
const UNITS_PER_BYTE: i64 = 1_000_000;

/// A token bucket. It holds one second's worth of bytes and starts full.
///
/// Datagrams that are sent regardless of the limit are charged as well, so the balance can fall to
/// one second's worth below zero.
///
/// `now` is in microseconds, and must not go backwards.
pub struct TokenBucket {
    /// The refill rate, or `None` for no limit.
    bytes_per_second: Option<u32>,
    /// What may still be sent as of `counted_at`, in millionths of a byte. Negative after the limit
    /// was exceeded.
    balance: i64,
    counted_at: u64,
}

impl TokenBucket {
    /// Creates a full bucket. `None` means no limit.
    pub fn new(bytes_per_second: Option<NonZeroU32>) -> Self {
        let bytes_per_second = bytes_per_second.map(Into::into);
        let mut bucket = Self {
            bytes_per_second,
            balance: 0,
            counted_at: 0,
        };
        bucket.balance = bucket.capacity();
        bucket
    }

    /// Changes the rate, keeping the balance up to the new capacity.
    pub fn configure(&mut self, now: u64, bytes_per_second: Option<NonZeroU32>) {
        let next = Self::new(bytes_per_second);
        if self.bytes_per_second != next.bytes_per_second {
            let left = self.balance_at(now);
            let limited = self.bytes_per_second.is_some();
            *self = Self {
                balance: if limited {
                    left.min(next.balance)
                } else {
                    next.balance
                },
                counted_at: now,
                ..next
            };
        }
    }

    /// Returns the bytes that may be sent now, or `usize::MAX` without a limit.
    pub fn available(&self, now: u64) -> usize {
        if self.bytes_per_second.is_none() {
            return usize::MAX;
        }
        // Unsigned, because a signed 64-bit division is a separate routine on 32-bit processors.
        let units = u64::try_from(self.balance_at(now)).unwrap_or(0);
        (units / UNITS_PER_BYTE.unsigned_abs()) as usize
    }

    /// Returns when `bytes` will be available, or when the bucket will be full if `bytes` exceeds
    /// its capacity.
    pub fn available_at(&self, now: u64, bytes: usize) -> u64 {
        let Some(rate) = self.bytes_per_second else {
            return now;
        };
        let wanted = i64::try_from(bytes).unwrap_or(i64::MAX);
        let wanted = wanted.saturating_mul(UNITS_PER_BYTE).min(self.capacity());
        let missing = u64::try_from(wanted - self.balance_at(now)).unwrap_or(0);
        now.saturating_add(missing.div_ceil(rate.into()))
    }

    /// Returns the bucket's capacity in bytes, or 0 without a limit.
    pub fn capacity_bytes(&self) -> usize {
        self.bytes_per_second.map_or(0, |rate| rate as usize)
    }

    /// Deducts `bytes` from the balance.
    pub fn charge(&mut self, now: u64, bytes: usize) {
        if self.bytes_per_second.is_none() {
            return;
        }
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let left = self.balance_at(now);
        self.balance = left
            .saturating_sub(bytes.saturating_mul(UNITS_PER_BYTE))
            .max(-self.capacity());
        self.counted_at = now;
    }

    fn capacity(&self) -> i64 {
        i64::from(self.bytes_per_second.unwrap_or(0)) * UNITS_PER_BYTE
    }

    fn balance_at(&self, now: u64) -> i64 {
        let micros = now.saturating_sub(self.counted_at);
        let rate = self.bytes_per_second.unwrap_or(0);
        let gained = i64::try_from(micros)
            .unwrap_or(i64::MAX)
            .saturating_mul(rate.into());
        self.balance.saturating_add(gained).min(self.capacity())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket(bytes_per_second: u32) -> TokenBucket {
        TokenBucket::new(limited(bytes_per_second))
    }

    fn limited(bytes_per_second: u32) -> Option<NonZeroU32> {
        NonZeroU32::new(bytes_per_second)
    }

    const fn at_ms(ms: u64) -> u64 {
        ms * 1_000
    }

    /// Rule: SCALE-6
    #[test]
    fn token_bucket_holds_one_second_and_no_more() {
        let mut bucket = bucket(10_000);
        assert_eq!(bucket.available(at_ms(0)), 10_000);
        bucket.charge(at_ms(0), 4_000);
        assert_eq!(bucket.available(at_ms(0)), 6_000);
        assert_eq!(bucket.available(at_ms(100)), 7_000);
        assert_eq!(bucket.available(u64::MAX), 10_000);
    }

    /// Rule: SCALE-6
    #[test]
    fn token_bucket_owes_up_to_one_second() {
        let mut bucket = bucket(10_000);
        for _ in 0..100 {
            bucket.charge(at_ms(0), 1_000);
        }
        assert_eq!(bucket.available(at_ms(1_000)), 0);
        assert_eq!(bucket.available_at(at_ms(0), 500), at_ms(1_050));
        assert_eq!(bucket.available(at_ms(1_050)), 500);
        let never = bucket.available_at(at_ms(0), 20_000);
        assert_eq!(never, at_ms(2_000), "as much as there will ever be");
    }

    /// Rule: SCALE-6
    #[test]
    fn token_bucket_loses_nothing_to_rounding() {
        let mut bucket = bucket(2_333);
        let mut sent = 0;
        let end = at_ms(60_000);
        let mut now = at_ms(0);
        while now < end {
            assert!(bucket.available(now) >= 7);
            bucket.charge(now, 7);
            sent += 7;
            now = bucket.available_at(now, 7).max(now);
        }
        let exact = 2_333 * 61;
        assert!((exact - 14..=exact).contains(&sent), "{sent}");
    }

    #[test]
    fn token_bucket_limit_can_be_set_changed_and_removed() {
        let mut bucket = TokenBucket::new(None);
        bucket.charge(at_ms(0), usize::MAX);
        assert_eq!(bucket.available(at_ms(0)), usize::MAX);
        assert_eq!(bucket.available_at(at_ms(0), usize::MAX), at_ms(0));
        bucket.configure(at_ms(5), limited(10_000));
        assert_eq!(bucket.available(at_ms(5)), 10_000);
        bucket.charge(at_ms(5), 9_000);
        bucket.configure(at_ms(5), limited(5_000));
        assert_eq!(bucket.available(at_ms(5)), 1_000);
        bucket.configure(at_ms(5), limited(5_000));
        assert_eq!(bucket.available(at_ms(5)), 1_000);
        bucket.configure(at_ms(5), None);
        assert_eq!(bucket.available(at_ms(5)), usize::MAX);
    }
}
