//! Visibility of metadata: a value is visible only while its owner is an active member.

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::meta::Meta;

impl<I: Identity> Meta<I> {
    /// Updates the visibility of every member's metadata.
    pub(crate) fn refresh_all_members<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        for member in foca.all_members() {
            self.refresh_member(now, member.id.addr(), foca);
        }
        if foca.status() == Status::Joined {
            self.expedite_anti_entropy(now);
        }
    }

    /// Makes the metadata of the member at `addr` visible if that member is active, and hides it
    /// otherwise. Schedules a request if the value of the member's current generation is missing.
    pub(crate) fn refresh_member<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        addr: &I::Addr,
        foca: &Foca<I, C, B>,
    ) {
        if addr == self.local_id.addr() {
            return;
        }
        let key = self.hashes.member_key::<I, C>(foca.codec(), addr);
        let member = foca.member(addr).filter(|member| member.state.is_active());
        let Some(member) = member else {
            self.store.set_visible(key, false);
            self.pulls.remove(key);
            return;
        };
        match self.store.any(key) {
            Some(item) if item.owner == member.id => {
                if self.show_and_gossip(now, key, foca) {
                    self.changes.insert(addr.clone());
                    self.pulls.remove(key);
                    // The value may have changed while it was hidden.
                    let soon = now + self.random.around(foca.config().probe_period);
                    self.anti_entropy_at = self.anti_entropy_at.min(soon);
                }
            }
            _ => {
                self.store.remove(key);
                let due = now + self.random.around(foca.config().probe_rtt / 4);
                if !self.pulls.add_unannounced(key, due) {
                    self.anti_entropy_at = self.anti_entropy_at.min(due);
                }
            }
        }
    }

    /// Republishes the local metadata if the node's identity has changed.
    pub(crate) fn refresh_identity<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if self.local_id == *foca.identity() {
            return;
        }
        let key = self
            .hashes
            .member_key::<I, C>(foca.codec(), foca.identity().addr());
        self.local_id = foca.identity().clone();
        let old_key = core::mem::replace(&mut self.local_key, key);
        let published = self.store.remove(old_key).map(|item| item.bytes);
        self.store.remove(key);
        self.local_items.remove(&old_key);
        self.local.draft = self.local.draft.take().or(published);
        self.local.reset_delay();
        self.changes.insert(self.local_id.addr().clone());
        self.publish_value(now, foca);
    }
}
