//! The roster: active and departed members, identified by name, and the changes between two
//! versions of it.
//!
//! The roster stores nothing, because it can be derived from a view. To report changes, old and new
//! entries are matched first by process, then by name. An old entry without a name is finally
//! matched by address.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use foca_core::{Identity, State};

use crate::view::treap;
use crate::{MemberView, NodeId, View};

type Entry<I> = Arc<MemberView<I>>;

/// The entries of one member in two versions of the roster.
type Pair<I> = (Option<Entry<I>>, Option<Entry<I>>);

/// A change of the [roster](View::roster). To replay it, remove `before` and insert `after`.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct RosterChange<I = NodeId> {
    /// The kind of change.
    pub kind: ChangeKind,
    /// The earlier entry, if the member was listed.
    pub before: Option<Arc<MemberView<I>>>,
    /// The current entry, if the member is listed.
    pub after: Option<Arc<MemberView<I>>>,
}

/// The kind of a [`RosterChange`].
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[non_exhaustive]
pub enum ChangeKind {
    /// The member is new, has returned after it departed, or has started to match the filter.
    Joined,
    /// The member's metadata changed, it became suspected, or it refuted a suspicion.
    Updated,
    /// The member restarted at the same address.
    Restarted,
    /// The member restarted at another address.
    Moved,
    /// The member departed, and its name now belongs to another member, which was already reported
    /// as `Joined`.
    Replaced,
    /// The member was declared down. If the change's `before` entry is `None` or already departed,
    /// the subscriber never saw the member running.
    Failed,
    /// The member left gracefully. If the change's `before` entry is `None` or already departed,
    /// the subscriber never saw the member running.
    Left,
    /// A departed member is no longer listed, because its retention time ended, the application
    /// forgot it, or it was evicted to make room.
    Forgotten,
    /// The member no longer matches the filter.
    Unmatched,
}

impl<I> RosterChange<I> {
    /// Returns the current entry, or else the earlier one.
    #[must_use]
    pub fn member(&self) -> &MemberView<I> {
        let entry = self.after.as_ref().or(self.before.as_ref());
        entry.expect("a change has an entry")
    }

    /// Returns whether the member was listed as active before the change.
    #[must_use]
    pub fn was_active(&self) -> bool {
        self.before
            .as_ref()
            .is_some_and(|before| before.state.is_active())
    }
}

impl<I: Identity> View<I> {
    /// Iterates over active and [departed](Self::gone) members as operators identify them: by name,
    /// or by address if unnamed. For the active members alone, use [`iter`](Self::iter).
    ///
    /// * A departed member keeps its name and tags, even if another member takes its address.
    /// * A restarting member keeps its entry until the metadata of the new process arrives. Any
    ///   other new member is listed as [pending](MemberView::is_pending) until then.
    /// * Active members that share a name are all listed.
    ///
    /// Entries are ordered by address. The iterator owns a cheap clone of the view.
    pub fn roster(&self) -> impl Iterator<Item = Arc<MemberView<I>>> + use<I> {
        self.merged().filter_map(|member| {
            if member.is_pending() {
                member.listed().or(Some(member))
            } else {
                member.listed()
            }
        })
    }

    /// Returns the changes from the roster of `earlier` to this one, omitting pending members and
    /// those that `filter` rejects. Departures come first, so an address is released before it is
    /// reused.
    #[must_use]
    pub fn roster_changes_since(
        &self,
        earlier: &Self,
        filter: impl Fn(&MemberView<I>) -> bool,
    ) -> Vec<RosterChange<I>> {
        let mut changes = Vec::new();
        let mut push = |kind, before, after| {
            changes.push(RosterChange {
                kind,
                before,
                after,
            })
        };

        let pairs = self.roster_pairs(earlier);
        let live_names = self.live_names(&pairs, &filter);
        for (before, after) in pairs {
            match (before.filter(|before| filter(before)), after) {
                (before, Some(after)) if filter(&after) => {
                    push(classify(before.as_deref(), &after), before, Some(after));
                }
                (None, _) => {}
                (before, Some(_)) => push(ChangeKind::Unmatched, before, None),
                (Some(before), None) if !before.state.is_active() => {
                    push(ChangeKind::Forgotten, Some(before), None);
                }
                (Some(before), None) => {
                    if !before.is_me && live_names.contains(before.name()) {
                        push(ChangeKind::Replaced, Some(before), None);
                        continue;
                    }
                    // It was not retained, or not for long enough.
                    let departed = Arc::new(before.to_departed(before.final_state()));
                    push(
                        classify(None, &departed),
                        Some(before),
                        Some(Arc::clone(&departed)),
                    );
                    push(ChangeKind::Forgotten, Some(departed), None);
                }
            }
        }

        changes.sort_by_key(|change| {
            change
                .after
                .as_ref()
                .is_some_and(|after| after.state.is_active())
        });
        changes
    }

    /// Returns the names of the members that have vanished from the roster and whose name now
    /// belongs to an active member.
    fn live_names(
        &self,
        pairs: &[Pair<I>],
        filter: impl Fn(&MemberView<I>) -> bool,
    ) -> BTreeSet<String> {
        let vanished: BTreeSet<&str> = pairs
            .iter()
            .filter_map(|(before, after)| before.as_deref().filter(|_| after.is_none()))
            .filter(|before| before.state.is_active() && !before.name().is_empty())
            .map(MemberView::name)
            .collect();
        if vanished.is_empty() {
            return BTreeSet::new();
        }
        // The roster also has the name of a member that is restarting.
        self.roster()
            .filter(|member| member.state.is_active() && vanished.contains(member.name()))
            .filter(|member| filter(member))
            .map(|member| member.name().to_owned())
            .collect()
    }

    /// Returns the entries that differ between two rosters, paired by member.
    pub(crate) fn roster_pairs(&self, earlier: &Self) -> Vec<Pair<I>> {
        let mut pairs = Vec::new();
        let mut added = Vec::new();
        for (old, new) in [(&earlier.tree, &self.tree), (&earlier.gone, &self.gone)] {
            treap::compare(old, new, &mut |(before, after)| {
                pairs.extend(
                    before
                        .and_then(MemberView::listed)
                        .map(|before| (Some(before), None)),
                );
                added.extend(after.and_then(MemberView::listed));
            });
        }
        let process =
            |member: &MemberView<I>| Some((member.id.addr().clone(), member.id.generation()));
        pair_by(&mut pairs, &mut added, process, process);
        let name =
            |member: &MemberView<I>| (!member.name().is_empty()).then(|| member.name().to_owned());
        pair_by(&mut pairs, &mut added, name, name);
        let addr = |member: &MemberView<I>| Some(member.id.addr().clone());
        let unnamed = |member: &MemberView<I>| addr(member).filter(|_| member.name().is_empty());
        pair_by(&mut pairs, &mut added, unnamed, addr);
        pairs.retain(|(before, after)| before != after);
        pairs.extend(added.into_iter().map(|after| (None, Some(after))));
        pairs
    }
}

/// Matches new roster entries with earlier ones: moves each entry of `added` into the first pair
/// that has the same key and no new entry yet.
fn pair_by<I, K: Ord>(
    pairs: &mut [Pair<I>],
    added: &mut Vec<Entry<I>>,
    key_before: impl Fn(&MemberView<I>) -> Option<K>,
    key_after: impl Fn(&MemberView<I>) -> Option<K>,
) {
    let mut open = BTreeMap::<K, VecDeque<_>>::new();
    for (before, after) in pairs.iter_mut().filter(|(_, after)| after.is_none()) {
        if let Some(key) = before.as_deref().and_then(&key_before) {
            open.entry(key).or_default().push_back(after);
        }
    }
    if open.is_empty() {
        return;
    }
    added.retain(|entry| {
        let slot = key_after(entry).and_then(|key| open.get_mut(&key)?.pop_front());
        slot.map(|slot| *slot = Some(Arc::clone(entry))).is_none()
    });
}

fn classify<I: Identity>(before: Option<&MemberView<I>>, after: &MemberView<I>) -> ChangeKind {
    match (
        before.filter(|before| before.state.is_active()),
        after.state,
    ) {
        (_, State::Down) => ChangeKind::Failed,
        (_, State::Left) => ChangeKind::Left,
        (None, _) => ChangeKind::Joined,
        (Some(before), _) if before.id == after.id => ChangeKind::Updated,
        (Some(before), _) if before.id.addr() == after.id.addr() => ChangeKind::Restarted,
        (Some(_), _) => ChangeKind::Moved,
    }
}
