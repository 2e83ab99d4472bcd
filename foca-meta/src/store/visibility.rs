//! Metadata follows its member: it is shown while the core holds that member active.

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::meta::Meta;

impl<I: Identity> Meta<I> {
    /// Goes through all members.
    pub(crate) fn look_again<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        for member in foca.all_members() {
            self.follow(now, member.id.addr(), foca);
        }
        if foca.status() == Status::Joined {
            self.compare_soon(now);
        }
    }

    /// Shows the metadata of a member while that is active, and only that of its present generation.
    pub(crate) fn follow<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        addr: &I::Addr,
        foca: &Foca<I, C, B>,
    ) {
        if addr == self.me.0.addr() {
            return;
        }
        let name = self.hashes.of_member::<I, C>(foca.codec(), addr);
        let member = foca.member(addr).filter(|it| it.state.is_active());
        let Some(member) = member else {
            self.store.show(name, false);
            self.pulls.end(name);
            return;
        };
        match self.store.any(name) {
            Some(item) if item.owner == member.id => {
                if self.show(now, name, foca) {
                    self.changes.insert(addr.clone());
                    self.pulls.end(name);
                    // It may have changed meanwhile.
                    let soon = now + self.random.around(foca.config().probe_period);
                    self.compare_at = self.compare_at.min(soon);
                }
            }
            _ => {
                self.store.remove(name);
                let due = now + self.random.around(foca.config().probe_rtt / 4);
                if !self.pulls.miss(name, due) {
                    self.compare_at = self.compare_at.min(due);
                }
            }
        }
    }

    /// Our metadata belongs to our present identity.
    pub(crate) fn follow_identity<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if self.me.0 == *foca.identity() {
            return;
        }
        let name = self
            .hashes
            .of_member::<I, C>(foca.codec(), foca.identity().addr());
        let (_, before) = core::mem::replace(&mut self.me, (foca.identity().clone(), name));
        let published = self.store.remove(before).map(|item| item.bytes);
        self.store.remove(name);
        self.own_items.remove(&before);
        self.own.draft = self.own.draft.take().or(published);
        self.own.hasten();
        self.changes.insert(self.me.0.addr().clone());
        self.publish_own(now, foca);
    }
}
