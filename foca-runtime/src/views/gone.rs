//! Members that went: they are kept for a time, with their last metadata.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use foca_core::{Identity, Instant};

use crate::join::metadata_wait::META_WAIT;
use crate::meta::namesake::TOGETHER_MAX;
use crate::views::tree::{self, Tree};
use crate::{MemberView, View, Why};

/// Most members in [`View::gone`](crate::View::gone). If there are more, the oldest are forgotten.
pub const GONE_MAX: usize = 1_024;

/// Most bytes of metadata that members in [`View::gone`](crate::View::gone) have together. If they have more, the oldest
/// are forgotten.
pub const GONE_BYTES_MAX: usize = 4_194_304;

/// Most names taken lately that are remembered, so that a member that goes later is known to be replaced.
const NAMED_MAX: usize = 1_024;

pub(crate) struct Gone<I: Identity> {
    /// How long each member is kept.
    time: Duration,
    /// By address, for views.
    members: Tree<I>,
    /// The same with the end of their time, the first of them first.
    ends: VecDeque<(Instant, Arc<MemberView<I>>)>,
    meta_bytes: usize,
    /// Active members that took a name lately, and when.
    named: VecDeque<(Instant, I)>,
    /// Members forgotten before their time.
    pub(crate) dropped: u64,
    /// Names forgotten because there were more than [`NAMED_MAX`].
    pub(crate) names_forgotten: u64,
}

impl<I: Identity> Gone<I> {
    pub(crate) const fn new(time: Duration) -> Self {
        Self {
            time,
            members: None,
            ends: VecDeque::new(),
            meta_bytes: 0,
            named: VecDeque::new(),
            dropped: 0,
            names_forgotten: 0,
        }
    }

    /// Adds a member that went so long ago. Returns whether it has time left.
    pub(crate) fn add(&mut self, now: Instant, member: MemberView<I>, ago: Duration) -> bool {
        if ago >= self.time {
            return false;
        }
        let end = now + (self.time - ago);
        self.remove(member.id.addr());
        let member = Arc::new(member);
        self.meta_bytes += value_bytes(&member);
        tree::insert(&mut self.members, Arc::clone(&member));
        let place = self.ends.partition_point(|(other, _)| *other <= end);
        self.ends.insert(place, (end, member));
        while self.ends.len() > GONE_MAX || self.meta_bytes > GONE_BYTES_MAX {
            self.forget_first();
            self.dropped += 1;
        }
        true
    }

    /// Another process is active at an address. Its metadata arrives a moment later: until then, the last one is kept.
    pub(crate) fn replace(&mut self, now: Instant, addr: &I::Addr) {
        let Some(has_meta) = tree::get(&self.members, addr).map(|it| it.value().is_some()) else {
            return;
        };
        let place = self.ends.iter().position(|(_, it)| it.id.addr() == addr);
        if !has_meta {
            self.remove(addr);
        } else if let Some((end, member)) = place.and_then(|place| self.ends.remove(place)) {
            let end = end.min(now + META_WAIT);
            let place = self.ends.partition_point(|(other, _)| *other <= end);
            self.ends.insert(place, (end, member));
        }
    }

    /// An active member with metadata has another entry than `before`: it came or restarted, its metadata changed, or a
    /// suspicion began or ended. If it has taken the name of one that went, it is that one.
    pub(crate) fn arrive(
        &mut self,
        now: Instant,
        member: &MemberView<I>,
        before: Option<&MemberView<I>>,
    ) {
        let former = tree::get(&self.members, member.id.addr()).cloned();
        self.remove(member.id.addr());
        let has_name = |it: &MemberView<I>| it.name() == member.name();
        let had_name = before.is_some_and(has_name) || former.is_some_and(|it| has_name(&it));
        if self.time.is_zero() || member.name().is_empty() || had_name {
            return;
        }
        let is_old = |(at, _): &(Instant, I)| *at + TOGETHER_MAX <= now;
        while self.named.front().is_some_and(is_old) {
            self.named.pop_front();
        }
        if self.named.len() == NAMED_MAX {
            self.named.pop_front();
            self.names_forgotten += 1;
        }
        self.named.push_back((now, member.id.clone()));
        let is_former = |it: &MemberView<I>| has_name(it) && is_later(&member.id, &it.id);
        if let Some((_, former)) = self.ends.iter().find(|(_, it)| is_former(it)) {
            former.ends(Why::Replaced);
            let addr = former.id.addr().clone();
            self.remove(&addr);
        }
    }

    /// Whether a later member has taken the name of this one so lately that both are one.
    pub(crate) fn is_replaced(&self, now: Instant, member: &MemberView<I>, view: &View<I>) -> bool {
        let lately = self
            .named
            .iter()
            .filter(|(at, id)| now < *at + TOGETHER_MAX && is_later(id, &member.id));
        let mut active = lately.filter_map(|(_, id)| view.get(id.addr()).filter(|it| it.id == *id));
        active.any(|it| it.name() == member.name())
    }

    /// Removes the member at an address.
    pub(crate) fn remove(&mut self, addr: &I::Addr) {
        if let Some(member) = tree::get(&self.members, addr) {
            self.meta_bytes -= value_bytes(member);
            self.ends.retain(|(_, it)| it.id.addr() != addr);
            tree::remove(&mut self.members, addr);
        }
    }

    /// Removes this very member. Returns whether it was there.
    pub(crate) fn forget(&mut self, id: &I) -> bool {
        let is_there = tree::get(&self.members, id.addr()).is_some_and(|it| it.id == *id);
        if is_there {
            self.remove(id.addr());
        }
        is_there
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        while self.poll_timeout().is_some_and(|end| end <= now) {
            self.forget_first();
        }
    }

    /// When the time of the next member is over.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.ends.front().map(|(end, _)| *end)
    }

    fn forget_first(&mut self) {
        if let Some((_, member)) = self.ends.pop_front() {
            self.meta_bytes -= value_bytes(&member);
            tree::remove(&mut self.members, member.id.addr());
        }
    }

    pub(crate) fn members(&self) -> Tree<I> {
        self.members.clone()
    }
}

/// Whether `id` started after `other`.
fn is_later<I: Identity>(id: &I, other: &I) -> bool {
    (id.generation(), id.addr()) > (other.generation(), other.addr())
}

fn value_bytes<I>(member: &MemberView<I>) -> usize {
    member.value().map_or(0, <[u8]>::len)
}

#[cfg(test)]
mod tests {
    use foca_core::State;

    use super::*;
    use crate::NodeId;
    use crate::meta::tags::Own;

    const MINUTE: Duration = Duration::from_secs(60);

    fn member(n: u16, bytes: &Arc<[u8]>) -> MemberView<NodeId> {
        let id = NodeId::new(([10, 0, 0, 1], n).into(), 1);
        MemberView::new(id, State::Down, false).with_meta(Some(bytes), &Arc::default())
    }

    #[test]
    fn gone_members_are_bounded_in_bytes_and_number() {
        for (value, expected) in [(60_000, GONE_BYTES_MAX / 60_000), (7, GONE_MAX)] {
            let mut gone = Gone::new(MINUTE);
            let mut values = Vec::new();
            for n in 1..=2_000 {
                let bytes: Arc<[u8]> = vec![0; value].into();
                gone.add(Instant::ZERO, member(n, &bytes), Duration::ZERO);
                values.push(Arc::downgrade(&bytes));
            }
            let kept = values.iter().filter(|it| it.strong_count() > 0).count();
            assert_eq!(kept, expected);
            assert_eq!(gone.dropped, 2_000 - expected as u64);
            let members = tree::Iter::new(&gone.members).map(|it| it.id.socket_addr().port());
            let latest = 2_000 - expected as u16 + 1..=2_000;
            assert!(members.eq(latest), "the oldest go");
            gone.handle_timeout(Instant::ZERO + MINUTE);
            assert_eq!((gone.meta_bytes, gone.poll_timeout()), (0, None));
            assert!(gone.members.is_none());
        }
    }

    #[test]
    fn forgotten_names_are_counted() {
        let mut gone = Gone::new(MINUTE);
        for n in 0..NAMED_MAX as u16 + 2 {
            let own = Own {
                name: Some(n.to_string()),
                ..Own::default()
            };
            let value = own.to_value().expect("it is short").into();
            gone.arrive(Instant::ZERO, &member(n, &value), None);
        }
        assert_eq!((gone.named.len(), gone.names_forgotten), (NAMED_MAX, 2));
    }

    #[test]
    fn restored_members_have_the_rest_of_their_time() {
        let mut gone = Gone::new(MINUTE);
        let bytes: Arc<[u8]> = vec![0; 10].into();
        gone.add(Instant::ZERO, member(1, &bytes), Duration::ZERO);
        for (n, ago) in [(2, MINUTE / 2), (3, MINUTE)] {
            gone.add(Instant::ZERO, member(n, &bytes), ago);
        }
        assert_eq!(gone.poll_timeout(), Some(Instant::ZERO + MINUTE / 2));
        gone.handle_timeout(Instant::ZERO + MINUTE / 2);
        assert_eq!(gone.poll_timeout(), Some(Instant::ZERO + MINUTE));
        assert_eq!((gone.ends.len(), gone.meta_bytes), (1, 10));
    }

    #[test]
    fn gone_members_go_once() {
        let mut gone = Gone::new(MINUTE);
        let bytes: Arc<[u8]> = vec![0; 10].into();
        gone.add(Instant::ZERO, member(1, &bytes), Duration::ZERO);
        gone.add(
            Instant::ZERO + MINUTE / 2,
            member(1, &bytes),
            Duration::ZERO,
        );
        assert_eq!((gone.ends.len(), gone.meta_bytes), (1, 10));
        let id = member(1, &bytes).id;
        let later = NodeId::new(id.socket_addr(), 2);
        assert_eq!(
            [later, id, id].map(|id| gone.forget(&id)),
            [false, true, false]
        );
        assert_eq!((gone.ends.len(), gone.meta_bytes), (0, 0));
    }
}
