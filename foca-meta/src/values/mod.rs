//! Metadata values: publication of this node's, and validation and visibility of its peers'.

mod backoff;
mod rate_limit;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use core::num::NonZeroU32;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Member};

use crate::gossip::{Replica, pull_timeout};
use crate::outbox::Peer;
use crate::store::Item;
use crate::store::key::Key;
use crate::values::backoff::Backoff;
use crate::values::rate_limit::RateLimit;
use crate::wire::entry::{Fragment, Version};

/// A value that has to wait for longer is counted in `changes_delayed`.
const LONG_DELAY: Duration = Duration::from_secs(5);

/// Minimum interval between reports of a long delay.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// When a peer reports a conflicting version of this node's metadata, the node publishes a higher
/// one. Reported version numbers above this limit are ignored as forged.
const REPORTED_VERSION_MAX: u32 = u32::MAX / 2;

/// Metadata learned through anti-entropy is gossiped only while the gossip queue has at most this
/// many entries. Later anti-entropy rounds spread the rest.
const REPAIR_GOSSIP_QUEUE_MAX: usize = 64;

pub(crate) struct Values<I: Identity> {
    /// The version number of this node's most recently published metadata.
    version: u32,
    /// The value that will be published as the next version, and when the rate limit allows that.
    draft: Option<(Arc<[u8]>, Instant)>,
    /// Whether new metadata is held back, because the node is delivering its current metadata to
    /// all peers before it leaves.
    pub(crate) is_frozen: bool,
    limit: RateLimit,
    backoff: Backoff,
    /// The wrapping sum of what the rate limit has charged for this node's changes.
    pub(crate) published_bytes: u32,
    /// A long delay, until it is reported to the application.
    pub(crate) unreported: Option<Duration>,
    report_at: Instant,
    /// Members whose metadata has changed, until they are reported to the application.
    pub(crate) changes: BTreeSet<I::Addr>,
}

impl<I: Identity> Values<I> {
    pub(crate) fn new(bytes_per_second: NonZeroU32) -> Self {
        Self {
            version: 0,
            draft: None,
            is_frozen: false,
            limit: RateLimit::new(bytes_per_second),
            backoff: Backoff::default(),
            published_bytes: 0,
            unreported: None,
            report_at: Instant::ZERO,
            changes: BTreeSet::new(),
        }
    }

    /// Returns this node's latest metadata, published or not.
    pub(crate) fn local<'a>(&'a self, replica: &'a Replica<I>) -> Option<&'a Arc<[u8]>> {
        let draft = self.draft.as_ref().map(|(bytes, _)| bytes);
        draft.or_else(|| replica.local_value().map(|item| &item.bytes))
    }

    /// Sets the value to publish next. If it replaces a waiting one, it inherits the deadline.
    pub(crate) fn set(&mut self, now: Instant, bytes: Arc<[u8]>, replica: &mut Replica<I>) {
        if let Some((draft, _)) = &mut self.draft {
            *draft = bytes;
            replica.stats.changes_coalesced += 1;
            return;
        }
        self.draft = Some((bytes, self.limit.deadline()));
        let delay = self.limit.deadline().duration_since(now);
        replica.stats.changes_delayed += u64::from(delay > LONG_DELAY);
        if delay > LONG_DELAY && self.report_at <= now {
            self.unreported = Some(delay);
            self.report_at = now + REPORT_INTERVAL;
        }
    }

    /// Returns when the waiting value may be published, or a conflict superseded.
    pub(crate) fn due(&self) -> Instant {
        let draft = self.draft.as_ref().filter(|_| !self.is_frozen);
        draft.map_or_else(|| self.backoff.due(), |(_, due)| *due)
    }

    /// Publishes the waiting value, if the rate limit allows it.
    pub(crate) fn publish_due(&mut self, now: Instant, replica: &mut Replica<I>) {
        if self.backoff.due() <= now {
            self.backoff.on_republish(now, replica.gossip.duration());
            self.republish(now, replica);
        }
        if self.due() <= now {
            self.publish(now, replica);
        }
    }

    /// Publishes the waiting value as the next version, whatever the rate limit.
    pub(crate) fn publish(&mut self, now: Instant, replica: &mut Replica<I>) {
        let Some((bytes, _)) = self.draft.take() else {
            return;
        };
        replica.stats.changes_unversioned += u64::from(self.version == u32::MAX);
        self.version = self.version.saturating_add(1);
        self.backoff.has_conflict = false;
        if replica.local_value().is_none_or(|old| old.bytes != bytes) {
            // An earlier process may have used this version, which must not delay a real change.
            self.backoff.until = now;
        }
        let (key, store) = (replica.local_key, &replica.store);
        let mut item = store.item(key, replica.local_id.clone(), self.version, bytes);
        item.supports_patches = true;
        if let Some(old) = store.any(key) {
            let sent = replica.patches.record(key, old, &item);
            let cost = self.limit.charge(now, item.bytes.len(), sent, store);
            self.limit.charge_share(now, cost, store.values());
            self.published_bytes = self.published_bytes.wrapping_add(cost as u32);
        }
        replica.publish(now, key, item);
    }

    /// Republishes this node's metadata under a new identity.
    pub(crate) fn rename(
        &mut self,
        now: Instant,
        id: &I,
        replica: &mut Replica<I>,
        codec: &impl Codec<I>,
    ) {
        self.draft = self.local(replica).map(|bytes| (bytes.clone(), now));
        replica.remove(replica.local_key);
        replica.local_id = id.clone();
        replica.local_key = replica.store.hashes.member_key(codec, id.addr());
        replica.remove(replica.local_key);
        self.is_frozen = false;
        self.changes.insert(id.addr().clone());
        self.publish(now, replica);
    }

    /// Supersedes a conflicting version of our own metadata that a peer holds, for example from
    /// before a restart.
    pub(crate) fn supersede(&mut self, now: Instant, version: Version, replica: &mut Replica<I>) {
        // Higher versions can only be forged. Adopting one could exhaust the version space, even
        // for our next generation.
        if version.version > REPORTED_VERSION_MAX {
            return;
        }
        let Some(item) = replica.local_value() else {
            // Our first value will supersede it.
            self.version = self.version.max(version.version);
            return;
        };
        if version.version < item.version || version.digest == item.digest {
            return;
        }
        if version.version > item.version || self.draft.is_some() {
            self.version = self.version.max(version.version);
            self.republish(now, replica);
        } else if !self.backoff.has_conflict {
            self.backoff.has_conflict = true;
            replica.stats.republications_delayed += u64::from(now < self.backoff.until);
        }
    }

    /// Makes sure that a new version follows, with the current value unless another one waits.
    fn republish(&mut self, now: Instant, replica: &mut Replica<I>) {
        self.is_frozen = false;
        if self.draft.is_none()
            && let Some(item) = replica.local_value()
        {
            self.set(now, item.bytes.clone(), replica);
        }
    }

    /// Makes the metadata of the member at `addr` visible if that member is active, and hides it
    /// otherwise. Schedules a request if the value of the member's current generation is missing.
    pub(crate) fn refresh_member<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        addr: &I::Addr,
        replica: &mut Replica<I>,
        foca: &Foca<I, C, B>,
    ) {
        if addr == replica.local_id.addr() {
            return;
        }
        let key = replica.store.hashes.member_key(foca.codec(), addr);
        let Some(member) = foca.member(addr).filter(|member| member.state.is_active()) else {
            replica.store.set_visible(key, false);
            replica.pulls.remove(key);
            replica.greetings.remove(key);
            return;
        };
        let stored = replica.store.any(key);
        if stored.is_none_or(|item| item.owner != member.id) {
            replica.store.remove(key);
            let due = now + replica.random.around(foca.config().probe_rtt / 4);
            if !replica.pulls.add_unannounced(key, due) {
                replica.anti_entropy.schedule(due);
            }
            // The value usually arrives first, which makes the greeting unnecessary.
            let due = due + foca.config().probe_rtt / 2;
            replica.greetings.add(key, member.id.clone(), due);
        } else if replica.show(now, key) {
            self.changes.insert(addr.clone());
            replica.pulls.remove(key);
            // The value may have changed while it was hidden.
            let soon = now + replica.random.around(foca.config().probe_period);
            replica.anti_entropy.schedule(soon);
        }
    }

    /// Handles a fragment of a peer's metadata, and stores the value once it is complete.
    pub(crate) fn receive<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        fragment: Fragment<'_, I>,
        replica: &mut Replica<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let owner = fragment.owner.clone();
        let version = fragment.version;
        let key = replica.store.hashes.member_key(foca.codec(), owner.addr());
        // Metadata often arrives before the join of its owner, which is then not a member yet.
        let member = foca.member(owner.addr());
        let is_active = member.is_some_and(|member| member.id == owner && member.state.is_active());
        let is_listed = member.is_some_and(|member| member.id.generation() >= owner.generation());
        let has_departed = is_listed && !is_active;
        if !Self::admit_fragment(key, &fragment, has_departed, replica) {
            return;
        }

        // On a thin link, the rest of the response is queued behind this fragment.
        let due = now + pull_timeout(foca.config());
        replica.pulls.extend_timeout(key, due);

        foca.note_extended(&owner);
        let Some(content) = replica.pulls.assemble(key, from, fragment) else {
            return;
        };
        let pull = replica.pulls.remove(key);
        let is_gossip = pull.as_ref().is_none_or(|pull| pull.is_gossip);
        let sent = content.bytes.len();
        let Some(mut item) = replica.decode(key, content, from, is_gossip) else {
            return;
        };

        let Replica { store, pulls, .. } = replica;
        match store.any(key).filter(|known| known.owner == owner) {
            Some(known) if (known.version, known.digest) >= (version, item.digest) => return,
            Some(_) => drop(self.limit.charge(now, item.bytes.len(), sent, store)),
            None => replica.anti_entropy.on_first_value(),
        }
        // A later version was announced meanwhile, and may not be again.
        if let Some(pull) = pull.filter(|pull| pull.announced > version && from.supports_patches) {
            pulls.add_announced(key, pull.announced, from, is_gossip);
        }

        // Values that wait for their owners would bypass the limit, and enter the queue together.
        if !is_gossip && (!is_active || replica.gossip.len() > REPAIR_GOSSIP_QUEUE_MAX) {
            item.rounds_left = 0;
        }
        replica.stats.values_learnt += 1;
        store.insert(key, item);

        if is_active {
            self.changes.insert(owner.addr().clone());
            replica.show(now, key);
        } else if is_gossip && foca.member(owner.addr()).is_some() {
            // The sender offers only values of active members, so the owner has restarted. The
            // membership update may take another gossip interval to get here.
            foca.merge(now, [Member::alive(owner)]);
        }
    }

    /// Returns whether a fragment is worth assembling, and there is room for its value. Cancels the
    /// pull of a value that would never be stored.
    fn admit_fragment(
        key: Key,
        fragment: &Fragment<'_, I>,
        has_owner_departed: bool,
        replica: &mut Replica<I>,
    ) -> bool {
        let Replica { store, pulls, .. } = replica;
        let (owner, version) = (&fragment.owner, fragment.version);
        let known = store.any(key);

        // A late or duplicated response must not disturb the pull of a later version.
        let is_late = known.is_some_and(|known| {
            let is_repeat = known.owner == *owner && known.version >= version;
            is_repeat && pulls.awaits_later(key, known.version)
        });
        if is_late || is_useless_patch(fragment, known) {
            return false;
        }

        let is_stale = known.is_some_and(|known| {
            known.owner.generation() >= owner.generation()
                && (known.owner != *owner || known.version > version)
        });
        // We never adopt a peer's copy of our own metadata; only its version matters (META-8).
        if key == replica.local_key || has_owner_departed || is_stale {
            pulls.remove(key);
            return false;
        }

        replica.admit(key, fragment.total)
    }
}

/// Returns whether a fragment is part of a patch whose result is already stored, or whose base is
/// not. Gossip sends patches without knowing what the receiver has.
fn is_useless_patch<I: Identity>(fragment: &Fragment<'_, I>, stored: Option<&Item<I>>) -> bool {
    let Some(base @ 1..) = fragment.base else {
        return false;
    };
    stored.is_none_or(|stored| {
        stored.owner == fragment.owner && !(base..fragment.version).contains(&stored.version)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use foca_codec::PostcardCodec;
    use foca_core_support::id_gen;

    /// Rule: META-2
    #[test]
    fn changes_after_the_last_version_are_counted() {
        let store = Store::new(0, usize::MAX);
        let mut replica = Replica::new(&id_gen(0, 1), store, 1, &PostcardCodec);
        let mut values = Values::new(NonZeroU32::MAX);
        values.version = u32::MAX - 2;
        let counts = [1, 2, 3, 4].map(|byte| {
            values.set(Instant::ZERO, Arc::from([byte]), &mut replica);
            values.publish(Instant::ZERO, &mut replica);
            replica.stats.changes_unversioned
        });
        assert_eq!(counts, [0, 0, 1, 2]);
    }
}
