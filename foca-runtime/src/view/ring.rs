//! Keys divided among the members of a view.

use foca_ring::Place;

use crate::{MemberView, NodeId, Peer, View};

/// Members that divide keys among themselves: see [`View::ring`].
pub type Ring<I = NodeId> = foca_ring::Ring<MemberView<I>>;

impl<I: Peer> View<I> {
    /// Divides keys among the members that belong to it. All who have the same view give a key the same owners.
    ///
    /// A key belongs to the [name](MemberView::name) of a member, or to its address if it has none. The tag `zone` keeps
    /// copies apart, and the tag `weight` is the share of the keys. A member in [`gone`](Self::gone) keeps its keys, but is
    /// not among the owners. A [pending](MemberView::is_pending) member has no keys yet, so a restart moves none.
    ///
    /// ```
    /// use foca_runtime::{MemberView, View};
    ///
    /// /// The two caches that keep this value.
    /// fn caches(view: &View, key: &str) -> Vec<MemberView> {
    ///     let ring = view.ring(|member| member.tag("role") == "cache");
    ///     ring.owners(key, 2).into_iter().cloned().collect()
    /// }
    /// ```
    pub fn ring(&self, belongs: impl Fn(&MemberView<I>) -> bool) -> Ring<I> {
        let present = self
            .iter()
            .filter(|member| !member.is_pending())
            .map(|member| (place(member), member));
        let gone = self.gone().map(|member| (place(member).gone(), member));
        let all = present.chain(gone).filter(|(_, member)| belongs(member));
        Ring::new(all.map(|(place, member)| (place, member.clone())))
    }
}

fn place<I: Peer>(member: &MemberView<I>) -> Place {
    let name = match member.name() {
        "" => member.id.peer_addr().to_string(),
        name => name.to_owned(),
    };
    Place::new(name)
        .zone(member.tag("zone"))
        // What others wrote may be no number.
        .weight(member.tag("weight").parse().unwrap_or(1.0))
        .process(member.id.generation())
}
