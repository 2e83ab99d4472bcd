//! The claims of a group's peers, including those that outlast their process (SHARD-6).

use std::collections::BTreeMap;
use std::sync::Arc;

use foca_core::Instant;

use crate::election::MemberTable;
use crate::election::claim::Claim;
use crate::election::member_key::MemberKey;
use crate::shards::timing::Timing;
use crate::{Addressable, MemberView, View};

pub(super) struct Peer<I> {
    pub(super) member: MemberView<I>,
    pub(super) claim: Arc<Claim>,
    /// When the claim ends, if the process has departed.
    expires_at: Option<Instant>,
}

impl<I> Peer<I> {
    pub(super) const fn is_active(&self) -> bool {
        self.expires_at.is_none()
    }
}

/// The peers by address and generation. A process may be cut off while another has its address.
pub(super) struct Peers<I>(BTreeMap<(MemberKey, u64), Peer<I>>);

impl<I: Addressable> Peers<I> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Replaces the claims of the active peers, and expires those of the departed ones.
    pub(super) fn update(
        &mut self,
        now: Instant,
        timing: Timing,
        (view, members): (&View<I>, &dyn MemberTable<I>),
        active: Vec<(MemberView<I>, Arc<Claim>)>,
    ) {
        self.0.retain(|_, peer| {
            // Gossip can revive a peer whose metadata this node still cannot fetch.
            let id = &peer.member.id;
            let current = view.get(id.addr());
            if current.is_some_and(|it| it.id == *id && it.value().is_some()) {
                return false;
            }

            // A leave has waited for the guards, even if we missed the claim that said so. A failed
            // peer's lease may have grown like ours, after its last claim.
            let mut wait = timing.claim_delay;
            if !members.has_left(id) {
                wait += peer.claim.lease.max(timing.lease);
            }
            now < *peer.expires_at.get_or_insert(now + wait)
        });

        for (member, claim) in active {
            let process = (MemberKey::new(&member.id), member.id.generation());
            let peer = Peer {
                member,
                claim,
                expires_at: None,
            };
            self.0.insert(process, peer);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Peer<I>> {
        self.0.values()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.iter().filter_map(|peer| peer.expires_at).min()
    }
}
