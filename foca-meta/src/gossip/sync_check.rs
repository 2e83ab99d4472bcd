//! Positive confirmation that a peer has the same metadata and events.
//!
//! In anti-entropy, a peer whose store has the same digest as ours does not respond, which looks
//! the same as a lost datagram. A sync check therefore sends a wrong digest on purpose, so that
//! peers of every version respond with theirs.

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::wire::entry::Entry;
use foca_base::range_sums::Range;

impl<I: Identity> Meta<I> {
    /// Requests a random peer's digests. Returns `false` if no peer is known to support metadata.
    ///
    /// Differences are repaired as in any anti-entropy round, and a match updates
    /// [`last_in_sync`](Self::last_in_sync).
    pub fn check_sync<C: Codec<I>, B: Broadcasts<I>>(&mut self, foca: &mut Foca<I, C, B>) -> bool {
        let Some(peer) = foca.draw_extended() else {
            return false;
        };
        self.stats.comparisons += 1;
        self.outbox
            .push(&Peer::unsolicited(peer), Message::SyncCheck);
        true
    }

    /// Returns the most recent time at which a peer confirmed that its metadata and events matched
    /// this node's.
    #[must_use]
    pub const fn last_in_sync(&self) -> Option<Instant> {
        self.last_in_sync
    }

    /// Returns the number of active peers whose metadata has arrived.
    #[must_use]
    pub fn peers_with_value(&self) -> usize {
        let local = usize::from(self.store.get(self.local_key).is_some());
        self.store
            .visible()
            .saturating_sub(self.events.len() + local)
    }

    /// Updates `last_in_sync` if a datagram describes the sender's whole store and its root digest
    /// equals ours.
    pub(crate) fn note_sync(&mut self, now: Instant, entries: &[Entry<'_, I>]) {
        let listed = entries.iter().filter_map(|entry| {
            let Entry::Have(version) = entry else {
                return None;
            };
            Some(version.digest)
        });
        let root = match entries.first() {
            Some(Entry::Sums { range, sums }) if *range == Range::ALL => {
                sums.iter().copied().fold(0, u32::wrapping_add)
            }
            Some(Entry::Whole(range)) if *range == Range::ALL => listed.fold(0, u32::wrapping_add),
            _ => return,
        };
        if root == self.store.sum(Range::ALL) {
            self.last_in_sync = Some(now);
        }
    }
}
