//! The cache of recently built rings, which all views of a node share.
//!
//! Closures can be neither compared nor assumed to be pure, so a ring is cached under the members
//! that its filter selected. View entries are immutable and shared between views, so comparing two
//! selections only compares pointers.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use foca_core::Identity;
use foca_ring::RingNode;
use siphasher::sip::SipHasher13;

use crate::view::treap;
use crate::{MemberView, Ring, View};

/// Maximum number of cached rings. The least recently used is evicted first.
const RINGS_MAX: usize = 16;

/// A cached ring is updated if at most one in this many members differs. Beyond that, building a new
/// ring is faster.
const UPDATE_RATIO: usize = 4;

/// The members of a ring: the active ones, then the departed ones, each in address order.
type Selection<'a, I> = [&'a Arc<MemberView<I>>];

/// Returns the name, zone, weight and generation with which a member is placed in a ring.
type Placement<I> = fn(&MemberView<I>) -> RingNode;

pub(crate) struct RingCache<I> {
    /// Most recently used first.
    rings: Vec<CachedRing<I>>,
}

impl<I: Identity> RingCache<I> {
    pub(crate) const fn new() -> Self {
        Self { rings: Vec::new() }
    }

    /// Returns the ring of the `selected` members of `view`, reusing the most similar cached ring.
    pub(crate) fn get(
        &mut self,
        view: &View<I>,
        selected: &Selection<'_, I>,
        place: Placement<I>,
    ) -> Ring<I> {
        let cached = match self.closest(selected) {
            Some((index, diff)) => {
                // If the filter rejected a member of the cached ring, that ring probably belongs to
                // another filter, whose caller still needs it.
                let members = &self.rings[index].members;
                let is_rejected = |index: &usize| view.has_entry(&members[*index].entry);
                let mut cached = match diff.removed.iter().any(is_rejected) {
                    true => self.rings[index].clone(),
                    false => self.rings.remove(index),
                };
                cached.update(&diff, selected, place);
                cached
            }
            None => CachedRing::new(selected, place),
        };
        let ring = cached.ring.clone();
        self.rings.truncate(RINGS_MAX - 1);
        self.rings.insert(0, cached);
        ring
    }

    /// Returns the index of the cached ring that differs least from `selected`, and the difference.
    /// Returns `None` if no ring is worth updating.
    fn closest(&self, selected: &Selection<'_, I>) -> Option<(usize, Diff)> {
        if let Some(index) = self.rings.iter().position(|ring| ring.is_of(selected)) {
            return Some((index, Diff::default()));
        }
        let mut closest = None;
        let mut changes_max = selected.len() / UPDATE_RATIO;
        for (index, ring) in self.rings.iter().enumerate() {
            if let Some(diff) = ring.diff(selected, changes_max) {
                changes_max = diff.len() - 1;
                closest = Some((index, diff));
            }
        }
        closest
    }
}

#[derive(Clone)]
struct CachedRing<I> {
    /// The selected members, including those that `ring` omits because another has their name.
    members: Vec<Selected<I>>,
    ring: Ring<I>,
}

#[derive(Clone)]
struct Selected<I> {
    entry: Arc<MemberView<I>>,
    /// The hash of the member's name in the ring, to find members that share a name quickly.
    name_hash: u64,
}

impl<I> Selected<I> {
    fn new(entry: &Arc<MemberView<I>>, node: &RingNode) -> Self {
        Self {
            entry: Arc::clone(entry),
            name_hash: SipHasher13::new().hash(node.name().as_bytes()),
        }
    }
}

/// The difference between a cached selection and a new one. A changed member is removed and added.
#[derive(Default)]
struct Diff {
    /// Ascending indices into the cached selection.
    removed: Vec<usize>,
    /// Ascending indices into the new selection.
    added: Vec<usize>,
}

impl Diff {
    const fn len(&self) -> usize {
        self.removed.len() + self.added.len()
    }
}

impl<I: Identity> CachedRing<I> {
    fn new(selected: &Selection<'_, I>, place: Placement<I>) -> Self {
        let mut members = Vec::with_capacity(selected.len());
        let ring = Ring::new(selected.iter().map(|entry| {
            let node = place(entry);
            members.push(Selected::new(entry, &node));
            (node, MemberView::clone(entry))
        }));
        Self { members, ring }
    }

    fn is_of(&self, selected: &Selection<'_, I>) -> bool {
        self.members.len() == selected.len()
            && std::iter::zip(&self.members, selected)
                .all(|(old, new)| Arc::ptr_eq(&old.entry, new))
    }

    /// Compares the cached selection with a new one. Gives up after `changes_max` changes.
    fn diff(&self, selected: &Selection<'_, I>, changes_max: usize) -> Option<Diff> {
        if self.members.len().abs_diff(selected.len()) > changes_max {
            return None;
        }
        let mut diff = Diff::default();
        let mut old_index = 0;
        let mut new_index = 0;
        while diff.len() <= changes_max {
            let is_removed = match (self.members.get(old_index), selected.get(new_index)) {
                (None, None) => return Some(diff),
                (Some(old), Some(new)) if Arc::ptr_eq(&old.entry, new) => {
                    old_index += 1;
                    new_index += 1;
                    continue;
                }
                (Some(old), Some(new)) => selection_order(&old.entry, new).is_le(),
                (old, _) => old.is_some(),
            };
            if is_removed {
                diff.removed.push(old_index);
                old_index += 1;
            } else {
                diff.added.push(new_index);
                new_index += 1;
            }
        }
        None
    }

    fn update(&mut self, diff: &Diff, selected: &Selection<'_, I>, place: Placement<I>) {
        if diff.len() == 0 {
            return;
        }
        let mut changed_names = BTreeSet::new();
        for index in &diff.removed {
            let removed = &self.members[*index];
            self.ring.remove(place(&removed.entry).name());
            changed_names.insert(removed.name_hash);
        }
        let mut kept = std::mem::replace(&mut self.members, Vec::with_capacity(selected.len()))
            .into_iter()
            .zip(0..);
        let mut removed = diff.removed.iter().peekable();
        let mut added = diff.added.iter().peekable();
        for (index, entry) in selected.iter().enumerate() {
            if added.next_if_eq(&&index).is_some() {
                let member = Selected::new(entry, &place(entry));
                changed_names.insert(member.name_hash);
                self.members.push(member);
            } else {
                let next = kept.find(|(_, index)| removed.next_if_eq(&index).is_none());
                self.members.extend(next.map(|(member, _)| member));
            }
        }
        // Every member with a changed name competes for it again, in the order of a full build.
        for Selected { entry, name_hash } in &self.members {
            if changed_names.contains(name_hash) {
                self.ring.insert(place(entry), MemberView::clone(entry));
            }
        }
    }
}

/// Compares two members by their position in a [`Selection`].
fn selection_order<I: Identity>(one: &MemberView<I>, other: &MemberView<I>) -> Ordering {
    let active_first = other.state.is_active().cmp(&one.state.is_active());
    active_first.then_with(|| treap::key(one).cmp(&treap::key(other)))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::net::SocketAddr;

    use foca_core::State;
    use proptest::prelude::*;

    use super::*;
    use crate::NodeId;
    use crate::metadata::tags::LocalMetadata;
    use crate::notify::lock;

    fn addr(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    fn member(port: u16, generation: u64, name: u16, zone: u16) -> MemberView {
        let own = LocalMetadata {
            name: Some(format!("cache-{name}")),
            tags: [("zone".to_owned(), zone.to_string())].into(),
            ..LocalMetadata::default()
        };
        let value = own.to_value().expect("it is short").into();
        MemberView::new(NodeId::new(addr(port), generation), State::Alive, false)
            .with_meta(Some(&value), &Arc::default())
    }

    fn cluster(members: u16) -> View {
        let mut view = View::new();
        (0..members).for_each(|n| view.insert(member(n, 1, n, n % 8)));
        view
    }

    /// Returns how many times a member is placed to get the ring of those that `belongs` accepts.
    fn placements(view: &View, belongs: impl Fn(&MemberView) -> bool) -> usize {
        thread_local!(static PLACED: Cell<usize> = const { Cell::new(0) });
        lock(&view.rings).get(view, &view.select(belongs), |member| {
            PLACED.set(PLACED.get() + 1);
            RingNode::new(member.name())
        });
        PLACED.take()
    }

    #[test]
    fn work_is_proportional_to_the_changes() {
        let mut view = cluster(400);
        let all = |_: &MemberView| true;
        let most = |member: &MemberView| member.tag("zone") != "0";
        let few = |member: &MemberView| member.tag("zone") == "1";
        let round = |view: &View| {
            [
                placements(view, all),
                placements(view, most),
                placements(view, few),
            ]
        };
        assert_eq!(round(&view), [400, 50, 50]);
        assert_eq!(round(&view.clone()), [0, 0, 0]);
        for generation in 2..40 {
            view.insert(member(2, generation, 2, 2));
            assert_eq!(round(&view), [3, 3, 0]);
            assert_eq!(round(&view), [0, 0, 0]);
        }
        assert_eq!(lock(&view.rings).rings.len(), 3);
    }

    #[test]
    fn least_recently_used_ring_is_evicted() {
        let view = cluster(40);
        let only = |port| placements(&view, |member| member.id.socket_addr() == addr(port));
        for port in 1..40 {
            assert_eq!([only(port), only(0)], [1, usize::from(port == 1)]);
        }
        assert_eq!(lock(&view.rings).rings.len(), RINGS_MAX);
        assert_eq!([only(39), only(1)], [0, 1]);
    }

    #[test]
    fn filter_may_be_stateful_and_request_rings() {
        let view = cluster(16);
        let zone = Cell::new("0");
        let belongs = |member: &MemberView| {
            assert_eq!(view.ring(|_| true).owners("key", 1).len(), 1);
            member.tag("zone") == zone.get()
        };
        for next in ["1", "2", "1"] {
            zone.set(next);
            assert_eq!(view.ring(belongs).owners("key", 1)[0].tag("zone"), next);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        /// Names and generations are drawn from few values, so that members compete for names.
        #[test]
        fn cached_ring_equals_a_rebuilt_one(
            steps in prop::collection::vec((0..6_u8, 0..40_u16, 1..3_u64, 0..12_u16), 1..40),
        ) {
            let mut view = cluster(32);
            let mut versions = Vec::new();
            for (operation, port, generation, name) in steps {
                let member = member(port, generation, name, name % 3);
                let departed = member.to_departed(State::Down);
                match operation {
                    0 => view.remove(&addr(port)),
                    1 => view.insert(member.pending(None)),
                    2 => drop(treap::insert(&mut view.gone, treap::entry(departed))),
                    3 => view.set_gone(None),
                    _ => view.insert(member),
                }
                versions.push(view.clone());
                let earlier = &versions[usize::from(port) % versions.len()];
                for (view, excluded) in [(&view, ""), (&view, "1"), (earlier, "2")] {
                    let belongs = |member: &MemberView| member.tag("zone") != excluded;
                    let mut uncached = view.clone();
                    uncached.rings = View::new().rings;
                    let [cached, rebuilt] = [view, &uncached].map(|view| view.ring(belongs));
                    prop_assert_eq!(&cached, &rebuilt);
                    // A key that equals a name is owned by the member that holds the name.
                    let key = format!("cache-{name}");
                    prop_assert_eq!(cached.owners(&key, 4), rebuilt.owners(&key, 4));
                }
            }
        }
    }
}
