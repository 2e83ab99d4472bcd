//! Random pairs of members compare what they have.

use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::meta::Meta;
use crate::outbox::{Line, Peer};
use crate::store::key::Name;
use crate::wire::entry::Entry;
use foca_base::range_sums::Range;

/// Pause between two comparisons if the core does not compare views.
const PAUSE_DEFAULT: Duration = Duration::from_secs(10);

/// First pause between two attempts to find a member to talk to.
const RETRY_MIN: Duration = Duration::from_millis(20);

/// A comparison has found much if it is more than this part of what there is.
const LACKED_PARTS: usize = 16;

/// Items that are looked at because of one datagram: as many as its sender can ask for at one time.
const LOOKED_AT_MAX: usize = 16_384;

impl<I: Identity> Meta<I> {
    /// Runs anti-entropy at least this often on average, for metadata whose lost updates must be repaired quickly.
    pub fn limit_anti_entropy_interval(&mut self, interval: Duration) {
        self.compare_interval_max = interval.max(RETRY_MIN);
    }

    /// There is probably something to find.
    pub(crate) fn compare_soon(&mut self, now: Instant) {
        self.compare_at = self.compare_at.min(now + RETRY_MIN);
    }

    /// Shows a random member the sum of everything. What differs follows from the answers.
    pub(crate) fn compare<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        self.compare_at = Instant::MAX;
        if foca.status() != Status::Joined {
            return;
        }
        self.store.forget_hidden(|id| {
            let member = foca.member(id.addr());
            member.is_some_and(|member| member.id == *id)
        });
        let usual = foca.pace().reconciliation.unwrap_or(PAUSE_DEFAULT);
        let usual = usual.min(self.compare_interval_max);
        let Some(id) = foca.draw_extended() else {
            let pause = RETRY_MIN.saturating_mul(1 << self.lonely.min(20));
            self.lonely += 1;
            self.compare_at = now + self.random.around(pause.min(usual));
            self.stop_telling_events(foca);
            return;
        };
        self.lonely = 0;
        self.tell_soon(now, foca);
        self.stats.comparisons += 1;
        let peer = Peer::unasked(id);
        self.letters.push(&peer, Line::Sum);
        self.request_clock(&peer);
        if core::mem::take(&mut self.lacked) * LACKED_PARTS > self.store.shown() {
            self.vain = 0;
        }
        let soon = foca.config().probe_period / 4;
        // We may lack the metadata of somebody. Or somebody has none.
        let values = self.store.shown().saturating_sub(self.events.len());
        let is_incomplete = values <= foca.members().len();
        let pause = match is_incomplete {
            true => usual.min(soon.saturating_mul(1 << self.vain.min(20))),
            false => usual,
        };
        self.vain += 1;
        self.compare_at = now + self.random.around(pause);
    }

    /// Shows the sender what we have where its sums are not ours.
    pub(crate) fn compare_sums(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        range: Range,
        sums: &[u32],
    ) {
        for (number, sum) in sums.iter().enumerate() {
            let part = range.part(number, sums.len());
            if self.store.sum(part) != *sum {
                self.letters.push(from, Line::Show(part));
            } else if part == Range::ALL {
                self.note_equal_store(now);
            }
        }
    }

    /// Tells the sender what it lacks in the ranges of which it has named everything.
    pub(crate) fn complete(&mut self, from: &Peer<I>, entries: &[Entry<'_, I>]) {
        // In their order, to be found quickly.
        let named = entries.iter().filter_map(|entry| {
            let Entry::Have(version) = entry else {
                return None;
            };
            Some(version.name)
        });
        let mut named: Vec<Name> = named.collect();
        named.sort_unstable();
        let mut left = LOOKED_AT_MAX;
        for entry in entries {
            let Entry::Whole(range) = entry else {
                continue;
            };
            for (name, _) in self.store.list(*range).take(left) {
                left -= 1;
                if named.binary_search(&name).is_err() {
                    self.letters.push(from, Line::Have(name));
                }
            }
        }
    }
}
