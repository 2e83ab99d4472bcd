//! The cache of recently used rings, which all views of a node share.
//!
//! Closures can be neither compared nor assumed to be pure, so an unnamed ring is cached under the
//! members that its filter selected. A named ring is cached with the view that it was last updated
//! to, so that its filter only has to run on the members that have changed.
//!
//! Filters run outside the lock, because they may be slow or request a ring themselves.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use foca_core::Identity;
use foca_ring::Ring;

use crate::MemberView;
use crate::notify::lock;
use crate::view::ring_state::{Entry, Placement, RingState, ring_order};
use crate::view::ring_tags::TagWarnings;
use crate::view::treap::{self, Tree};

/// Maximum number of cached rings, applied separately to named and unnamed rings. The least
/// recently used is evicted first.
const RINGS_MAX: usize = 16;

/// A cached unnamed ring is updated if at most one in this many members has changed, and there are
/// at most [`CHANGES_MAX`] changes. With more changes, building a new ring is faster.
const UPDATE_RATIO: usize = 4;
const CHANGES_MAX: usize = 2_048;

/// The active and the departed members of a view.
pub(crate) type Trees<I> = [Tree<I>; 2];

/// The recently used rings of a node, in one list for named rings and one for unnamed rings. Each
/// list has the most recently used ring first.
pub(crate) struct RingCache<I> {
    named: Mutex<Vec<NamedRing<I>>>,
    unnamed: Mutex<Vec<UnnamedRing<I>>>,
    /// The function that makes a ring cheap to clone: [`Ring::share`] if `I` is known to be `Send`
    /// and `Sync`. Otherwise it does nothing, and each request copies the ring.
    share: fn(&mut Ring<MemberView<I>>),
    evicted: AtomicU64,
    pub(crate) warnings: TagWarnings,
}

impl<I: Identity> RingCache<I> {
    pub(crate) fn new() -> Self {
        Self {
            named: Mutex::new(Vec::new()),
            unnamed: Mutex::new(Vec::new()),
            share: |_| {},
            evicted: AtomicU64::new(0),
            warnings: TagWarnings::default(),
        }
    }

    /// Creates a cache whose returned rings share their storage with the cached ones instead of
    /// copying it.
    pub(crate) fn sharing() -> Self
    where
        I: Send + Sync + 'static,
    {
        Self {
            share: Ring::share,
            ..Self::new()
        }
    }

    /// Returns the number of rings that were evicted because of [`RINGS_MAX`].
    pub(crate) fn evicted(&self) -> u64 {
        self.evicted.load(Ordering::Relaxed)
    }

    /// Returns the ring of the members of `view` that `belongs` accepts, reusing the most similar
    /// unnamed ring.
    pub(crate) fn get(
        &self,
        view: &Trees<I>,
        belongs: impl Fn(&MemberView<I>) -> bool,
        place: Placement<I>,
    ) -> Ring<MemberView<I>> {
        let selected = select(view, belongs);
        let mut rings = lock(&self.unnamed);
        let cached = match closest(&rings, &selected) {
            Some((index, diff)) => {
                // If the filter rejected a member of the cached ring, that ring probably belongs to
                // another filter, whose caller still needs it.
                let is_rejected = |member: &usize| has_entry(view, &rings[index].members[*member]);
                let mut cached = if diff.removed.iter().any(is_rejected) {
                    rings[index].clone()
                } else {
                    rings.remove(index)
                };
                cached.update(&diff, &selected);
                cached
            }
            None => UnnamedRing {
                state: RingState::new(&selected, place),
                members: selected.into_iter().cloned().collect(),
            },
        };

        let state = &mut self.push_front(&mut rings, cached).state;
        (self.share)(&mut state.ring);
        self.warnings.check(state.counts, state.members());
        state.ring.clone()
    }

    /// Updates the ring called `name` to `view` and returns it.
    pub(crate) fn get_named(
        &self,
        view: &Trees<I>,
        name: &str,
        belongs: impl Fn(&MemberView<I>) -> bool,
        place: Placement<I>,
    ) -> Ring<MemberView<I>> {
        let mut rings = lock(&self.named);
        loop {
            let cached = self.named_ring(&mut rings, name, place);
            if is_same(&cached.trees, view) {
                let state = &cached.state;
                self.warnings.check(state.counts, state.members());
                return state.ring.clone();
            }

            let base = cached.trees.clone();
            drop(rings);
            let mut removed = Vec::new();
            let mut added = Vec::new();
            for (old, new) in base.iter().zip(view) {
                treap::compare(old, new, &mut |(before, after)| {
                    removed.extend(before.cloned());
                    added.extend(
                        after
                            .filter(|member| is_selected(member, &belongs))
                            .cloned(),
                    );
                });
            }

            rings = lock(&self.named);
            let cached = self.named_ring(&mut rings, name, place);
            // Otherwise another thread has changed the ring meanwhile.
            if is_same(&cached.trees, &base) {
                cached
                    .state
                    .update(&removed, &added.iter().collect::<Vec<_>>());
                (self.share)(&mut cached.state.ring);
                cached.trees.clone_from(view);
            }
        }
    }

    /// Returns the ring with this name, or a new empty one, and marks it as most recently used.
    fn named_ring<'a>(
        &self,
        rings: &'a mut Vec<NamedRing<I>>,
        name: &str,
        place: Placement<I>,
    ) -> &'a mut NamedRing<I> {
        let ring = match rings.iter().position(|ring| ring.name == name) {
            Some(index) => rings.remove(index),
            None => NamedRing {
                name: name.to_owned(),
                trees: [None, None],
                state: RingState::new(&[], place),
            },
        };
        self.push_front(rings, ring)
    }

    fn push_front<'a, T>(&self, rings: &'a mut Vec<T>, ring: T) -> &'a mut T {
        if rings.len() == RINGS_MAX {
            rings.pop();
            self.evicted.fetch_add(1, Ordering::Relaxed);
        }
        rings.insert(0, ring);
        &mut rings[0]
    }
}

fn is_selected<I>(member: &MemberView<I>, belongs: impl Fn(&MemberView<I>) -> bool) -> bool {
    !member.is_pending() && belongs(member)
}

struct NamedRing<I> {
    name: String,
    /// The view that the ring reflects.
    trees: Trees<I>,
    state: RingState<I>,
}

fn is_same<I>(one: &Trees<I>, other: &Trees<I>) -> bool {
    std::iter::zip(one, other).all(|(one, other)| treap::is_same(one, other))
}

/// Returns whether the view contains `entry`, compared by pointer rather than by value.
fn has_entry<I: Identity>(view: &Trees<I>, entry: &Entry<I>) -> bool {
    view.iter()
        .filter_map(|tree| treap::find(tree, treap::key(entry)))
        .any(|found| Arc::ptr_eq(found, entry))
}

/// Returns the members that belong in a ring, in [`ring_order`].
fn select<I: Identity>(
    view: &Trees<I>,
    belongs: impl Fn(&MemberView<I>) -> bool,
) -> Vec<&Entry<I>> {
    /// Number of members filtered at a time, chosen so that their metadata stays in the L1 cache.
    const BATCH: usize = 64;
    let mut entries = Vec::new();
    for tree in view {
        treap::flatten(tree, &mut entries);
    }
    let mut selected = Vec::with_capacity(entries.len());
    for batch in entries.chunks(BATCH) {
        // Cache misses dominate the cost. The CPU overlaps them only in loops as short as these.
        prefetch(batch, |member| member.is_pending());
        prefetch(batch, |member| member.value().map(<[u8]>::len));
        prefetch(batch, |member| {
            member.value()?.get(member.value()?.len() / 2).copied()
        });
        selected.extend(batch.iter().filter(|member| is_selected(member, &belongs)));
    }
    selected
}

/// Loads the memory that `read` accesses into the CPU cache.
fn prefetch<I, T>(batch: &[&Entry<I>], read: impl Fn(&MemberView<I>) -> T) {
    for member in batch {
        std::hint::black_box(read(member));
    }
}

#[derive(Clone)]
struct UnnamedRing<I> {
    /// The members that the filter selected, in [`ring_order`].
    members: Vec<Entry<I>>,
    state: RingState<I>,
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

/// Returns the index of the ring that differs least from `selected`, and the difference. Returns
/// `None` if no ring is worth updating.
fn closest<I: Identity>(rings: &[UnnamedRing<I>], selected: &[&Entry<I>]) -> Option<(usize, Diff)> {
    let is_equal = |ring: &UnnamedRing<I>| ring.diff(selected, 0).is_some();
    if let Some(index) = rings.iter().position(is_equal) {
        return Some((index, Diff::default()));
    }
    let mut closest = None;
    let mut changes_max = CHANGES_MAX.min(selected.len() / UPDATE_RATIO);
    for (index, ring) in rings.iter().enumerate() {
        if let Some(diff) = ring.diff(selected, changes_max) {
            changes_max = diff.len() - 1;
            closest = Some((index, diff));
        }
    }
    closest
}

impl<I: Identity> UnnamedRing<I> {
    /// Compares the cached selection with a new one. Gives up after `changes_max` changes.
    fn diff(&self, selected: &[&Entry<I>], changes_max: usize) -> Option<Diff> {
        if self.members.len().abs_diff(selected.len()) > changes_max {
            return None;
        }
        let mut diff = Diff::default();
        let mut old_index = 0;
        let mut new_index = 0;
        while diff.len() <= changes_max {
            let equal = std::iter::zip(&self.members[old_index..], &selected[new_index..])
                .take_while(|(old, new)| Arc::ptr_eq(old, new))
                .count();
            old_index += equal;
            new_index += equal;
            let is_removed = match (self.members.get(old_index), selected.get(new_index)) {
                (None, None) => return Some(diff),
                (Some(old), Some(new)) => ring_order(old, new).is_le(),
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

    fn update(&mut self, diff: &Diff, selected: &[&Entry<I>]) {
        let descending = diff.removed.iter().rev();
        let removed: Vec<_> = descending
            .map(|index| self.members.remove(*index))
            .collect();
        let mut added = Vec::new();
        for &index in &diff.added {
            self.members.insert(index, Arc::clone(selected[index]));
            added.push(selected[index]);
        }
        self.state.update(&removed, &added);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::net::SocketAddr;

    use foca_core::State;
    use foca_ring::RingNode;
    use proptest::prelude::*;

    use super::*;
    use crate::metadata::tags::LocalMetadata;
    use crate::{NodeId, View};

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

    thread_local!(static PLACED: Cell<usize> = const { Cell::new(0) });

    fn place_and_count(member: &MemberView) -> RingNode {
        PLACED.set(PLACED.get() + 1);
        RingNode::new(member.name())
    }

    /// Returns how many times a member is placed to get the ring of those that `belongs` accepts.
    fn placements(view: &View, belongs: impl Fn(&MemberView) -> bool) -> usize {
        view.rings.get(&view.trees(), belongs, place_and_count);
        PLACED.take()
    }

    #[test]
    fn named_ring_visits_only_changed_members() {
        let mut view = cluster(400);
        let filtered = Cell::new(0);
        let work = |view: &View, name| {
            let belongs = |_: &MemberView| {
                filtered.set(filtered.get() + 1);
                true
            };
            view.rings
                .get_named(&view.trees(), name, belongs, place_and_count);
            [filtered.take(), PLACED.take()]
        };
        assert_eq!([work(&view, "a"), work(&view, "b")], [[400, 400]; 2]);
        assert_eq!(work(&view.clone(), "a"), [0, 0]);
        view.insert(member(2, 2, 2, 2));
        assert_eq!([work(&view, "a"), work(&view, "b")], [[1, 3]; 2]);
    }

    #[test]
    fn named_ring_survives_a_concurrent_update() {
        let earlier = cluster(8);
        let mut view = earlier.clone();
        view.remove(&addr(3));
        let is_interrupted = Cell::new(false);
        let ring = view.cached_ring("all", |_| {
            if !is_interrupted.replace(true) {
                earlier.cached_ring("all", |_| true);
            }
            true
        });
        assert_eq!(ring, view.ring(|_| true));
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
        assert_eq!(lock(&view.rings.unnamed).len(), 3);
    }

    #[test]
    fn least_recently_used_ring_is_evicted() {
        let view = cluster(40);
        let only = |port| placements(&view, |member| member.id.socket_addr() == addr(port));
        for port in 1..40 {
            assert_eq!([only(port), only(0)], [1, usize::from(port == 1)]);
        }
        assert_eq!(lock(&view.rings.unnamed).len(), RINGS_MAX);
        assert_eq!([only(39), only(1)], [0, 1]);
        assert_eq!(view.rings.evicted(), 41 - RINGS_MAX as u64);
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
            view.rings = Arc::new(RingCache::sharing());
            let mut versions = Vec::new();
            for (operation, port, generation, name) in steps {
                let member = member(port, generation, name, name % 3);
                let departed = member.to_departed(State::Down);
                match operation {
                    0 => view.remove(&addr(port)),
                    1 => view.insert(member.pending(None)),
                    2 => drop(treap::insert(&mut view.retained, treap::entry(departed))),
                    3 => view.retained = None,
                    _ => view.insert(member),
                }
                versions.push(view.clone());
                let earlier = &versions[usize::from(port) % versions.len()];
                for (view, excluded) in [(&view, ""), (&view, "1"), (earlier, "2")] {
                    let belongs = |member: &MemberView| member.tag("zone") != excluded;
                    let mut uncached = view.clone();
                    uncached.rings = View::new().rings;
                    let rebuilt = uncached.ring(belongs);
                    // A key that equals a name is owned by the member that holds the name.
                    let key = format!("cache-{name}");
                    for cached in [view.ring(belongs), view.cached_ring(excluded, belongs)] {
                        prop_assert_eq!(&cached, &rebuilt);
                        prop_assert_eq!(cached.owners(&key, 4), rebuilt.owners(&key, 4));
                    }
                }
            }
        }
    }
}
