//! Consistent hashing of keys to the members of a view.

use foca_ring::RingNode;

use crate::notify::lock;
use crate::{MemberView, NodeId, Addressable, View};

/// A consistent assignment of keys to members. Created by [`View::ring`].
pub type Ring<I = NodeId> = foca_ring::Ring<MemberView<I>>;

impl<I: Addressable> View<I> {
    /// Assigns keys to the members for which `belongs` returns `true`. Nodes with the same view
    /// compute the same owners.
    ///
    /// Members are hashed by [name](MemberView::name), or by address if unnamed. The tag `zone`
    /// spreads replicas across zones, and the tag `weight` sets a member's share. A member in
    /// [`gone`](Self::gone) keeps its keys but is not listed as an owner. A
    /// [pending](MemberView::is_pending) member has no keys yet, so a restart moves none.
    ///
    /// Each call runs `belongs` on every member. The node caches its 16 most recently used rings,
    /// and applies only the members that have changed since, so a ring is not rebuilt.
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
        // `belongs` runs outside the lock, because it may be slow or request a ring itself.
        let selected = self.select(belongs);
        lock(&self.rings).get(self, &selected, ring_node)
    }
}

fn ring_node<I: Addressable>(member: &MemberView<I>) -> RingNode {
    let name = match member.name() {
        "" => member.id.endpoint().to_string(),
        name => name.to_owned(),
    };
    let node = RingNode::new(name)
        .zone(member.tag("zone"))
        // The tag is untrusted and may not be a number.
        .weight(member.tag("weight").parse().unwrap_or(1.0))
        .process(member.id.generation());
    match member.state.is_active() {
        true => node,
        false => node.gone(),
    }
}
