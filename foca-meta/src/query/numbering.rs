//! The numbers of outgoing queries.
//!
//! Peers drop a query whose number they have already seen from this address. A process that is
//! restored from a snapshot would repeat its numbers, so any sign of that starts a new sequence.

use core::hash::Hasher as _;
use core::time::Duration;

use foca_core::Instant;
use siphasher::sip::SipHasher24;

/// The number of queries without any response after which a new sequence starts.
const SILENT_QUERIES_MAX: u32 = 2;

/// Minimum interval between new sequences that silence causes. Peers remember a limited number of
/// sequences, and an unreachable peer must not use those up.
const RESTART_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct Numbering {
    seed: u64,
    next: u32,
    /// The number of queries that have ended without any response since this sequence started.
    silent: u32,
    /// The earliest time at which silence may start a new sequence.
    restart_at: Instant,
}

impl Numbering {
    pub(crate) fn new(seed: u64, generation: u64, now: Instant) -> Self {
        let mut numbering = Self {
            seed,
            next: 0,
            silent: 0,
            restart_at: now,
        };
        // A restarted process needs new numbers even if its seed is fixed.
        numbering.restart(now, generation);
        numbering
    }

    /// Starts a new sequence at a random number.
    pub(crate) fn restart(&mut self, now: Instant, entropy: u64) {
        // The hash keeps the seed secret.
        let mut start = SipHasher24::new_with_keys(self.seed, 4 | u64::from(self.next) << 32);
        start.write(&entropy.to_le_bytes());
        start.write(&now.as_micros().to_le_bytes());
        self.next = start.finish() as u32;
        self.silent = 0;
    }

    pub(crate) const fn on_silence(&mut self) {
        self.silent = self.silent.saturating_add(1);
    }

    pub(crate) fn draw(&mut self, now: Instant) -> u32 {
        if self.silent >= SILENT_QUERIES_MAX && self.restart_at <= now {
            self.restart(now, 0);
            self.restart_at = now + RESTART_INTERVAL;
        }
        let number = self.next;
        self.next = number.wrapping_add(1);
        number
    }
}
