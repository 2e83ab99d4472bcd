//! The part of the election state that rings and shards use.

use std::sync::Arc;

use super::ElectionState;
use crate::coordination::election::Context;
use crate::coordination::election::claim::{Claim, Claims};
use crate::coordination::election::electorate::Electorate;
use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::spec::ElectionSpec;
use crate::{Addressable, MemberView, View};

impl<I: Addressable> ElectionState<I> {
    /// Returns an election's voters, or `None` while this node is not ready or may be shut out. A
    /// number counts `matching`, the active members that the filter accepts.
    pub(crate) fn electorate(
        &mut self,
        context: &Context<'_, I>,
        spec: &Arc<ElectionSpec<I>>,
        matching: &[&I],
    ) -> Option<Electorate<I>> {
        let campaign = self.campaigns.get_or_start(spec);
        if campaign.is_shut_out() || context.stability.ready_since.is_none() {
            return None;
        }
        Some(match spec.quorum {
            Quorum::Majority => campaign.voters.electorate(),
            Quorum::Fixed(_) => Electorate::new(spec.quorum, matching.iter().map(|id| (*id, true))),
        })
    }

    /// Returns whether the election's ring has owners on this node (LEAD-14).
    ///
    /// Missed pings alone stop a leader, whose work passes to a successor. But no peer takes over
    /// the keys of a node that relays keep alive, so a ring also needs a suspicion. A node that
    /// seems to be cut off cannot wait for suspicions, because it suspects one peer at a time.
    pub(crate) fn has_ring_quorum(&self, electorate: &Electorate<I>) -> bool {
        electorate.is_quorum(|addr| {
            let is_suspect = self.records.peers.get(addr).is_some_and(|it| it.is_suspect);
            self.reachability.may_respond(addr) || !is_suspect && !self.seems_cut_off
        })
    }

    /// Publishes the claims of this node's shards.
    pub(crate) fn set_claims(&mut self, claims: Claims) {
        if claims != self.records.own.claims {
            Arc::make_mut(&mut self.records).own.claims = claims;
            self.must_publish = true;
        }
    }

    /// Returns whether the metadata had room for this node's latest record.
    pub(crate) const fn is_published(&self) -> bool {
        self.published.is_some()
    }

    /// Returns the active peers that have a claim in a group of shards.
    pub(crate) fn claims(&self, key: u32, view: &View<I>) -> Vec<(MemberView<I>, Arc<Claim>)> {
        let mut all = Vec::new();
        for peer in self.records.peers.values() {
            if let Some(claim) = peer.record.claims.get(&key)
                && let Some(member) = view.get(peer.id.addr())
            {
                all.push((member.clone(), Arc::clone(claim)));
            }
        }
        all
    }
}
