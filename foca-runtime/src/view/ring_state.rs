//! A ring that is kept up to date one member at a time.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foca_core::Identity;
use foca_ring::{Ring, RingNode};
use siphasher::sip::SipHasher13;

use crate::MemberView;
use crate::view::ring_tags::TagCounts;
use crate::view::treap;

/// An entry of a view. It is immutable and shared between views, so its memory address identifies
/// it.
pub(crate) type Entry<I> = Arc<MemberView<I>>;

/// Returns the name, zone, weight and generation with which a member is placed in a ring.
pub(crate) type Placement<I> = fn(&MemberView<I>) -> RingNode;

/// The index key of a member. Members with the same name are adjacent.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
struct Key {
    name_hash: u64,
    entry_addr: usize,
}

impl Key {
    fn new<I>(entry: &Entry<I>, node: &RingNode) -> Self {
        Self {
            name_hash: SipHasher13::new().hash(node.name().as_bytes()),
            entry_addr: Arc::as_ptr(entry).addr(),
        }
    }
}

#[derive(Clone)]
pub(crate) struct RingState<I> {
    pub(crate) ring: Ring<MemberView<I>>,
    /// All members, including those that `ring` omits because another member holds their name.
    members: BTreeMap<Key, Entry<I>>,
    pub(crate) counts: TagCounts,
    place: Placement<I>,
}

impl<I: Identity> RingState<I> {
    /// Builds a ring from members that are in [`ring_order`].
    pub(crate) fn new(entries: &[&Entry<I>], place: Placement<I>) -> Self {
        let mut members = Vec::with_capacity(entries.len());
        let mut counts = TagCounts::default();
        let ring = Ring::new(entries.iter().map(|entry| {
            counts.add(entry);
            let node = place(entry);
            members.push((Key::new(entry, &node), Arc::clone(entry)));
            (node, MemberView::clone(entry))
        }));
        Self {
            ring,
            members: members.into_iter().collect(),
            counts,
            place,
        }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &MemberView<I>> + Clone {
        self.members.values().map(|entry| &**entry)
    }

    /// Removes and adds members, with the same result as a new build. Entries in `removed` that the
    /// ring does not have are ignored. `added` must be in [`ring_order`].
    pub(crate) fn update(&mut self, removed: &[Entry<I>], added: &[&Entry<I>]) {
        if self.members.is_empty() {
            *self = Self::new(added, self.place);
            return;
        }

        let mut changed_names = BTreeSet::new();
        for entry in removed {
            let node = (self.place)(entry);
            let key = Key::new(entry, &node);
            if self.members.remove(&key).is_some() {
                self.ring.remove(node.name());
                self.counts.remove(entry);
                changed_names.insert(key.name_hash);
            }
        }
        for entry in added {
            let key = Key::new(entry, &(self.place)(entry));
            self.members.insert(key, Arc::clone(entry));
            self.counts.add(entry);
            changed_names.insert(key.name_hash);
        }

        // All members with a changed name compete for it again.
        for name_hash in changed_names {
            let key = |entry_addr| Key {
                name_hash,
                entry_addr,
            };
            let mut rivals: Vec<_> = self
                .members
                .range(key(0)..=key(usize::MAX))
                .map(|(_, entry)| &**entry)
                .collect();
            rivals.sort_by(|one, other| ring_order(one, other));
            for member in rivals {
                self.ring.insert((self.place)(member), member.clone());
            }
        }
    }
}

/// The order in which members are added to a ring: active before departed, then by address. It
/// breaks ties between members with the same name and generation, so all nodes must use the same
/// order.
pub(crate) fn ring_order<I: Identity>(one: &MemberView<I>, other: &MemberView<I>) -> Ordering {
    let active_first = other.state.is_active().cmp(&one.state.is_active());
    active_first.then_with(|| treap::key(one).cmp(&treap::key(other)))
}
