//! A persistent treap of members, ordered by address. Versions share their common subtrees.
//!
//! Priorities are hashes of the keys, so the shape depends only on the set of members. Two versions
//! can therefore be compared from the root down, skipping shared subtrees. An update copies one
//! path.

use std::cmp::Ordering;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock};

use foca_core::Identity;

use crate::MemberView;

/// The hasher for treap priorities. It is randomly keyed, so that peers cannot unbalance the tree
/// by choosing addresses.
static HASHES: LazyLock<RandomState> = LazyLock::new(RandomState::new);

pub(crate) type Tree<I> = Option<Arc<Node<I>>>;

type Key<'a, I> = (&'a <I as Identity>::Addr, u64);

#[derive(Clone)]
pub(crate) struct Node<I> {
    member: Arc<MemberView<I>>,
    left: Tree<I>,
    right: Tree<I>,
}

/// Returns the tree key of a member. An address has one active member but can have several departed
/// generations.
pub(crate) fn key<I: Identity>(member: &MemberView<I>) -> Key<'_, I> {
    if member.state.is_active() {
        (member.id.addr(), 0)
    } else {
        (member.id.addr(), member.id.generation())
    }
}

/// Prepares a member for [`insert`] by assigning its priority.
pub(crate) fn entry<I: Identity>(mut member: MemberView<I>) -> Arc<MemberView<I>> {
    member.rank = HASHES.hash_one(key(&member)) as u32;
    Arc::new(member)
}

impl<I: Identity> Node<I> {
    fn key(&self) -> Key<'_, I> {
        key(&self.member)
    }

    /// Returns whether this tree node has a higher heap priority than `other`.
    fn outranks(&self, other: &MemberView<I>) -> bool {
        (self.member.rank, self.key()) > (other.rank, key(other))
    }
}

/// Returns the active member at an address.
pub(crate) fn get<'a, I: Identity>(
    tree: &'a Tree<I>,
    addr: &I::Addr,
) -> Option<&'a Arc<MemberView<I>>> {
    find(tree, (addr, 0))
}

/// Returns the member with this key.
pub(crate) fn find<'a, I: Identity>(
    mut tree: &'a Tree<I>,
    key: Key<'_, I>,
) -> Option<&'a Arc<MemberView<I>>> {
    while let Some(node) = tree {
        tree = match key.cmp(&node.key()) {
            Ordering::Less => &node.left,
            Ordering::Equal => return Some(&node.member),
            Ordering::Greater => &node.right,
        };
    }
    None
}

/// Inserts or replaces an [`entry`]. Returns `true` if its key is new.
pub(crate) fn insert<I: Identity>(tree: &mut Tree<I>, member: Arc<MemberView<I>>) -> bool {
    match tree {
        Some(node) if node.key() == key(&member) => {
            Arc::make_mut(node).member = member;
            false
        }
        Some(node) if node.outranks(&member) => {
            let node = Arc::make_mut(node);
            if key(&member) < node.key() {
                insert(&mut node.left, member)
            } else {
                insert(&mut node.right, member)
            }
        }
        _ => {
            let (left, right) = split(tree.take(), key(&member));
            *tree = Some(Arc::new(Node {
                member,
                left,
                right,
            }));
            true
        }
    }
}

/// Removes the member with this key, and returns whether it existed. Shared tree nodes on the
/// search path are copied either way.
pub(crate) fn remove<I: Identity>(tree: &mut Tree<I>, key: Key<'_, I>) -> bool {
    let Some(node) = tree else {
        return false;
    };
    let node = Arc::make_mut(node);
    match key.cmp(&node.key()) {
        Ordering::Less => remove(&mut node.left, key),
        Ordering::Equal => {
            *tree = join(node.left.take(), node.right.take());
            true
        }
        Ordering::Greater => remove(&mut node.right, key),
    }
}

/// Splits a tree that lacks `key` into the members before and after it.
fn split<I: Identity>(tree: Tree<I>, key: Key<'_, I>) -> (Tree<I>, Tree<I>) {
    let Some(mut node) = tree else {
        return (None, None);
    };
    let root = Arc::make_mut(&mut node);
    if root.key() < key {
        let (before, behind) = split(root.right.take(), key);
        root.right = before;
        (Some(node), behind)
    } else {
        let (before, behind) = split(root.left.take(), key);
        root.left = behind;
        (before, Some(node))
    }
}

/// Joins two trees. All keys in `left` must precede all keys in `right`.
fn join<I: Identity>(left: Tree<I>, right: Tree<I>) -> Tree<I> {
    match (left, right) {
        (Some(mut left), Some(mut right)) => {
            if left.outranks(&right.member) {
                let root = Arc::make_mut(&mut left);
                root.right = join(root.right.take(), Some(right));
                Some(left)
            } else {
                let root = Arc::make_mut(&mut right);
                root.left = join(Some(left), root.left.take());
                Some(right)
            }
        }
        (one, other) => one.or(other),
    }
}

/// Returns whether two trees are the same version, by pointer equality.
pub(crate) fn is_same<I>(one: &Tree<I>, other: &Tree<I>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => Arc::ptr_eq(one, other),
        (one, other) => one.is_none() && other.is_none(),
    }
}

/// The old and new entries for a key that differs between two trees.
pub(crate) type Difference<'a, I> = (
    Option<&'a Arc<MemberView<I>>>,
    Option<&'a Arc<MemberView<I>>>,
);

/// Calls `visit` in address order for each entry that is not the same allocation in both trees. The
/// two entries that it receives may still compare equal.
pub(crate) fn compare<I: Identity>(
    old: &Tree<I>,
    new: &Tree<I>,
    visit: &mut impl FnMut(Difference<'_, I>),
) {
    // A node that outranks the root of the other tree cannot be in that tree.
    let (root, other, is_new) = match (old, new) {
        (None, None) => return,
        (Some(old), Some(new)) if Arc::ptr_eq(old, new) => return,
        (Some(old), Some(new)) if old.key() == new.key() => {
            compare(&old.left, &new.left, visit);
            if !Arc::ptr_eq(&old.member, &new.member) {
                visit((Some(&old.member), Some(&new.member)));
            }
            return compare(&old.right, &new.right, visit);
        }
        (Some(root), Some(other)) if root.outranks(&other.member) => (root, new, false),
        (Some(root), None) => (root, new, false),
        (_, Some(root)) => (root, old, true),
    };
    let (before, behind) = split(other.clone(), root.key());
    if is_new {
        compare(&before, &root.left, visit);
        visit((None, Some(&root.member)));
        compare(&behind, &root.right, visit);
    } else {
        compare(&root.left, &before, visit);
        visit((Some(&root.member), None));
        compare(&root.right, &behind, visit);
    }
}

/// Appends the members to `entries` in address order.
pub(crate) fn flatten<'a, I>(mut tree: &'a Tree<I>, entries: &mut Vec<&'a Arc<MemberView<I>>>) {
    while let Some(node) = tree {
        flatten(&node.left, entries);
        entries.push(&node.member);
        tree = &node.right;
    }
}

/// Iterates over the members in address order.
pub(crate) fn iter<I>(mut tree: &Tree<I>) -> impl Iterator<Item = &MemberView<I>> {
    let mut ancestors: Vec<&Node<I>> = Vec::new();
    std::iter::from_fn(move || {
        while let Some(node) = tree {
            ancestors.push(node);
            tree = &node.left;
        }
        let node = ancestors.pop()?;
        tree = &node.right;
        Some(&*node.member)
    })
}

/// Like [`iter`], but owns the tree.
pub(crate) fn into_iter<I>(mut tree: Tree<I>) -> impl Iterator<Item = Arc<MemberView<I>>> {
    let mut ancestors: Vec<Arc<Node<I>>> = Vec::new();
    std::iter::from_fn(move || {
        while let Some(node) = tree.take() {
            tree = node.left.clone();
            ancestors.push(node);
        }
        let node = ancestors.pop()?;
        tree = node.right.clone();
        Some(Arc::clone(&node.member))
    })
}
