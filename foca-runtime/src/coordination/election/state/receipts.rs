//! The part of the election state that periodic jobs use: receipts, and the pings before a tick.

use std::sync::Arc;

use super::ElectionState;
use crate::coordination::election::ranking::Position;
use crate::coordination::election::record::Receipts;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::election::turn::Turn;
use crate::{Addressable, MemberView, View};

/// The number of candidates that repeat the receipts while there is no leader. If all did, they
/// could fill slow uplinks, and so prevent the election.
const RELAYS: usize = 3;

/// The number of candidates that get a tick's receipt directly. Gossip may wait for its next round,
/// and needs a running sender to deliver all but the smallest changes.
const RECIPIENTS: usize = 2;

impl<I: Addressable> ElectionState<I> {
    /// Returns the active peers that hold an `Election`, with their receipts.
    pub(crate) fn receipts(&self, view: &View<I>) -> Vec<(MemberView<I>, Receipts)> {
        let mut all = Vec::new();
        for peer in self.records.peers.values() {
            if let Some(member) = view.get(peer.id.addr())
                && !peer.record.is_withdrawn
            {
                all.push((member.clone(), Arc::clone(&peer.record.receipts)));
            }
        }
        all
    }

    /// Returns the peers that have just changed or departed, with their receipts.
    pub(crate) fn superseded_receipts(&self) -> Vec<(MemberView<I>, Receipts)> {
        let recent = self.handover.recent().into_iter();
        recent
            .filter_map(|was| Some((was.member, was.record?.receipts)))
            .collect()
    }

    /// Returns whether this node is among the first [`RELAYS`] candidates.
    pub(crate) fn is_relay(&mut self, spec: &Arc<ElectionSpec<I>>) -> bool {
        let own = self.records.own_position;
        let line = self.other_candidates(spec);
        self.campaigns.get_or_start(spec).is_candidate(own.addr)
            && line.partition_point(|(position, _)| *position < own) < RELAYS
    }

    /// Returns whether this leader is still in touch with its quorum. `is_new` starts a new check.
    pub(crate) fn confirm_quorum(&mut self, spec: &Arc<ElectionSpec<I>>, is_new: bool) -> bool {
        // The workers of one machine are neighbours in the line, and are cut off together.
        let mut line = self.other_candidates(spec);
        let own = self.records.own_position.addr;
        let is_remote = |(position, _): &(Position, I)| !position.addr.shares_ip(own);
        if line.iter().any(is_remote) {
            line.retain(is_remote);
        }

        let peers = line.iter().map(|(_, id)| id);
        let quorum = self.campaigns.get_or_start(spec).quorum_size();
        self.reachability.confirm_tick(peers, quorum, is_new)
    }

    /// Returns the candidates that get the receipt of a tick directly.
    pub(crate) fn recipients(&mut self, spec: &Arc<ElectionSpec<I>>) -> Vec<I> {
        let silent = self.reachability.unreachable(Turn::First);
        let mut line = self.other_candidates(spec);
        line.retain(|(position, _)| !silent.contains(&position.addr));
        line.into_iter().take(RECIPIENTS).map(|it| it.1).collect()
    }

    /// Returns the peers that the filter last accepted, in the order of succession.
    fn other_candidates(&mut self, spec: &Arc<ElectionSpec<I>>) -> Vec<(Position, I)> {
        let campaign = self.campaigns.get_or_start(spec);
        let mut line = Vec::new();
        for (addr, peer) in &self.records.peers {
            if campaign.is_candidate(*addr) {
                line.push((Position::new(peer.rank, *addr), peer.id.clone()));
            }
        }
        line.sort_unstable_by_key(|(position, _)| *position);
        line
    }
}
