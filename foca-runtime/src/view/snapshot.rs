//! Snapshots of the membership, and the differences between them.

use std::any::type_name;
use std::fmt;
use std::sync::Arc;

use foca_core::{Identity, State};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::metadata::codec::{Encoded, decode_whole};
use crate::view::treap::{self, Tree};
use crate::{MemberView, NodeId};

/// Why a member is not in the view any more, as far as this node knows.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[non_exhaustive]
pub enum Why {
    /// It did not answer. It may still run, and return with the same or a later generation.
    Down,
    /// It said goodbye. On `Wire::Foca2` that looks like `Down`.
    Left,
    /// A later generation of its address is active: the member restarted, or returned after it was
    /// declared down. Or a later member has taken its name.
    Replaced,
}

/// One difference between two views.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Change<I = NodeId> {
    /// A member is active that was not in the view before. It can be suspected already: see its `state`.
    Up(Arc<MemberView<I>>),
    /// A member is not active any more. This is its last entry, with its metadata. After a quick restart, `Up` of the
    /// later generation follows.
    ///
    /// If it returned and went again since, the first reason is reported.
    Gone(Arc<MemberView<I>>, Why),
    /// The same member has another state, because it is suspected or no longer suspected, or other
    /// metadata, or both.
    Changed {
        /// The earlier entry.
        from: Arc<MemberView<I>>,
        /// The present entry.
        to: Arc<MemberView<I>>,
    },
    /// A member left [`View::gone`] and did not return: its time is over, or [`Handle::forget`](crate::Handle::forget)
    /// took it out.
    Forgotten(Arc<MemberView<I>>),
}

/// Such as `10.0.0.3:7000#1798130292730 (db3) is down`. A name arrives shortly after its member.
impl<I: fmt::Display> fmt::Display for Change<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (member, what) = match self {
            Self::Up(member) => (member, "takes part"),
            Self::Gone(member, Why::Down) => (member, "is down"),
            Self::Gone(member, Why::Left) => (member, "left"),
            Self::Gone(member, Why::Replaced) => (member, "was replaced"),
            Self::Changed { from, to } if from.state == to.state => match from.value() {
                Some(_) => (to, "has other metadata"),
                None => (to, "has metadata"),
            },
            Self::Changed { to, .. } if to.state == State::Suspect => (to, "is suspected"),
            Self::Changed { to, .. } => (to, "answers again"),
            Self::Forgotten(member) => (member, "is not expected any more"),
        };
        match &*member.short_name() {
            "" => write!(f, "{} {what}", member.id),
            name => write!(f, "{} ({name}) {what}", member.id),
        }
    }
}

/// All active members at one moment, as far as this node knows, itself included.
///
/// A view never changes, and a clone costs nothing. Members are in the order of their addresses.
pub struct View<I: Identity = NodeId> {
    pub(crate) tree: Tree<I>,
    pub(crate) gone: Tree<I>,
    len: usize,
    own_addr: Option<I::Addr>,
}

impl<I: Identity> View<I> {
    /// An empty view, without the node itself.
    pub(crate) const fn new() -> Self {
        Self {
            tree: None,
            gone: None,
            len: 0,
            own_addr: None,
        }
    }

    /// Returns the former address if it was another.
    pub(crate) fn set_own_addr(&mut self, own_addr: &I::Addr) -> Option<I::Addr> {
        if self.own_addr.as_ref() == Some(own_addr) {
            return None;
        }
        self.own_addr.replace(own_addr.clone())
    }

    /// A view of other members that are alive, with their metadata, to test code that uses views.
    ///
    /// # Panics
    ///
    /// If a value does not come back as it was. Then other members would read none or another one, because `postcard`
    /// does not support a type or a serde attribute in `M`.
    pub fn from_meta<M>(members: impl IntoIterator<Item = (I, M)>) -> Self
    where
        M: DeserializeOwned + Serialize,
    {
        let types = Arc::default();
        let mut view = Self::new();
        for (id, meta) in members {
            let encoded = Encoded::of(&meta).map(|it| it.bytes);
            let again = encoded.as_deref().and_then(decode_whole::<M>);
            let again = again.and_then(|meta| Some(Encoded::of(&meta)?.bytes));
            assert!(
                encoded.is_some() && again == encoded,
                "postcard does not support a type or a serde attribute in {}",
                type_name::<M>()
            );
            let bytes = encoded.map(Arc::from);
            view.insert(MemberView::new(id, State::Alive, false).with_meta(bytes.as_ref(), &types));
        }
        view
    }

    /// The node itself, unless it has left or was declared down for good. The view of the others is
    /// frozen then.
    #[must_use]
    pub fn me(&self) -> Option<&MemberView<I>> {
        self.get(self.own_addr.as_ref()?)
    }

    /// Number of active members, this node included.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether no member is active: this node has left, and knew no others.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// All active members, in the order of their addresses.
    pub fn iter(&self) -> impl Iterator<Item = &MemberView<I>> {
        treap::Iter::new(&self.tree)
    }

    /// The members with metadata of this type, in the order of their addresses.
    pub fn with_meta<M: DeserializeOwned + Send + Sync + 'static>(
        &self,
    ) -> impl Iterator<Item = (&MemberView<I>, &M)> {
        self.iter()
            .filter_map(|member| Some((member, member.meta()?)))
    }

    /// The member at an address.
    #[must_use]
    pub fn get(&self, addr: &I::Addr) -> Option<&MemberView<I>> {
        // Equal addresses may be written differently; `placeholder` gives the form that identities
        // use.
        treap::get(&self.tree, I::placeholder(addr).addr()).map(Arc::as_ref)
    }

    /// Departed members with their last metadata, in the order of their addresses. Their state is `Down` or `Left`.
    ///
    /// Each stays for the time of [`NodeConfig::keep_gone`](crate::NodeConfig::keep_gone), or until a member with its
    /// [name](MemberView::name) is active again. One without a name stays until its address is. So a program can wait for
    /// members that restart, before others take over their work.
    pub fn gone(&self) -> impl Iterator<Item = &MemberView<I>> {
        treap::Iter::new(&self.gone)
    }

    /// All members: the active ones, and those that [departed](Self::gone) and have not returned, in the order of their
    /// addresses. A [pending](MemberView::is_pending) member hides those that departed at its address, which it does not in
    /// the [`roster`](Self::roster). The iterator keeps this view, and copies no member.
    pub fn all(&self) -> impl Iterator<Item = Arc<MemberView<I>>> + use<I> {
        let active = self.tree.clone();
        self.merged().filter(move |member| {
            member.state.is_active()
                || !treap::get(&active, member.id.addr()).is_some_and(|next| next.is_pending())
        })
    }

    /// The entries of both trees, in the order of their addresses.
    pub(crate) fn merged(&self) -> impl Iterator<Item = Arc<MemberView<I>>> + use<I> {
        let mut active = treap::IntoIter::new(&self.tree).peekable();
        let mut gone = treap::IntoIter::new(&self.gone).peekable();
        std::iter::from_fn(move || match (active.peek(), gone.peek()) {
            (Some(one), Some(other)) if one.id.addr() > other.id.addr() => gone.next(),
            (Some(_), _) => active.next(),
            (None, _) => gone.next(),
        })
    }

    /// The changes that lead from `earlier`, an older view of the same node, to this one. Shared
    /// parts of the views cost almost nothing.
    ///
    /// Changes that were reverted in between are not included.
    #[must_use]
    pub fn changes_since(&self, earlier: &Self) -> Vec<Change<I>> {
        let mut changes = Vec::new();
        treap::compare(
            &earlier.tree,
            &self.tree,
            &mut |difference| match difference {
                (from, to) if from == to => {}
                (Some(from), Some(to)) if from.id == to.id => changes.push(Change::Changed {
                    from: Arc::clone(from),
                    to: Arc::clone(to),
                }),
                (from, to) => {
                    changes.extend(from.map(gone_change));
                    changes.extend(to.map(|to| Change::Up(Arc::clone(to))));
                }
            },
        );
        if !treap::is_same(&earlier.gone, &self.gone) {
            for pair in self.roster_pairs(earlier) {
                if let (Some(departed), None) = pair
                    && !departed.state.is_active()
                {
                    changes.push(Change::Forgotten(departed));
                }
            }
        }
        changes
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        treap::is_same(&self.tree, &other.tree) && treap::is_same(&self.gone, &other.gone)
    }

    pub(crate) fn has_same_gone(&self, other: &Self) -> bool {
        let mut is_same = true;
        treap::compare(&self.gone, &other.gone, &mut |(one, other)| {
            is_same &= one == other
        });
        is_same
    }

    pub(crate) fn set_gone(&mut self, gone: Tree<I>) {
        self.gone = gone;
    }

    pub(crate) fn insert(&mut self, member: MemberView<I>) {
        let is_new = treap::insert(&mut self.tree, Arc::new(member));
        self.len += usize::from(is_new);
    }

    pub(crate) fn remove(&mut self, addr: &I::Addr) {
        let was_there = treap::remove(&mut self.tree, (addr, 0));
        self.len -= usize::from(was_there);
    }
}

fn gone_change<I>(member: &Arc<MemberView<I>>) -> Change<I> {
    Change::Gone(Arc::clone(member), member.why())
}

/// A view of other members that are alive, to test code that uses views.
impl<I: Identity> FromIterator<I> for View<I> {
    fn from_iter<T: IntoIterator<Item = I>>(ids: T) -> Self {
        let mut view = Self::new();
        for id in ids {
            view.insert(MemberView::new(id, State::Alive, false));
        }
        view
    }
}

impl<I: Identity> Clone for View<I> {
    fn clone(&self) -> Self {
        Self {
            tree: self.tree.clone(),
            gone: self.gone.clone(),
            len: self.len,
            own_addr: self.own_addr.clone(),
        }
    }
}

impl<I: Identity> PartialEq for View<I> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.changes_since(other).is_empty() && self.has_same_gone(other)
    }
}

impl<I: Identity> Eq for View<I> {}

impl<I: Identity> fmt::Debug for View<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
