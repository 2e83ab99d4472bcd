//! The decisions that involve all elections of a node, which share one rank.

use std::collections::BTreeSet;
use std::mem::replace;
use std::sync::Arc;
use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::coordination::election::campaign::Campaign;
use crate::coordination::election::down_peers::DownPeer;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::ranking::{Position, Records};
use crate::coordination::election::reachability::ReachabilityCheck;
use crate::coordination::election::record::DEMOTIONS_MAX;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::election::turn::Turn;

/// How long two handles may make this node a candidate before it warns. One may replace the other.
const REPLACED_WITHIN: Duration = Duration::from_secs(5);

pub(crate) struct Campaigns<I> {
    all: Vec<Campaign<I>>,
    has_warned: bool,
}

impl<I: Addressable> Campaigns<I> {
    pub(crate) const fn new() -> Self {
        Self {
            all: Vec::new(),
            has_warned: false,
        }
    }

    /// Returns the campaign of an election, and starts it if necessary.
    pub(crate) fn get_or_start(&mut self, spec: &Arc<ElectionSpec<I>>) -> &mut Campaign<I> {
        let is_own = |campaign: &Campaign<I>| campaign.spec.as_ptr() == Arc::as_ptr(spec);
        let index = self.all.iter().position(is_own).unwrap_or_else(|| {
            self.all.push(Campaign::new(spec));
            self.all.len() - 1
        });
        &mut self.all[index]
    }

    /// Ends the campaigns whose last handle was dropped. Returns whether this node was a candidate
    /// only in those.
    pub(crate) fn remove_dropped(&mut self) -> bool {
        let was_candidate = self.iter().any(|it| it.candidate_since.is_some());
        self.all.retain(|campaign| campaign.spec.strong_count() > 0);
        was_candidate && self.iter().all(Campaign::only_observes)
    }

    /// Returns whether this node waits for a majority, and can lead no other election (MAJ-8).
    pub(crate) fn are_waiting(&self) -> bool {
        self.iter().any(Campaign::is_waiting)
            && self.iter().all(|it| it.is_waiting() || it.only_observes())
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Campaign<I>> {
        self.all.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Campaign<I>> {
        self.all.iter_mut()
    }

    /// Returns whether an election with a quorum has reached a turn that `accepts` accepts.
    pub(crate) fn any_with_quorum(&self, accepts: impl Fn(Turn) -> bool) -> bool {
        self.iter()
            .any(|campaign| campaign.needs_quorum() && accepts(campaign.turn()))
    }

    /// Returns the most advanced turn in any election with a quorum.
    pub(crate) fn turn_with_quorum(&self) -> Turn {
        let with_quorum = self.iter().filter(|campaign| campaign.needs_quorum());
        with_quorum.fold(Turn::Waiting, |turn, campaign| turn.max(campaign.turn()))
    }

    /// Handles a peer that is new, or was a `down_peer` until now.
    ///
    /// A returning peer may never learn that it was down, because refuting an earlier suspicion
    /// also revives it. The first candidate therefore demotes it explicitly.
    pub(crate) fn on_up(
        &mut self,
        now: Instant,
        id: &I,
        down_peer: Option<&DownPeer>,
        records: &Records<I>,
        reachability: &ReachabilityCheck<I>,
    ) {
        let addr = MemberKey::new(id);
        let rank = down_peer.and_then(|peer| peer.rank);
        if down_peer.is_some_and(|peer| peer.was_isolated) {
            for campaign in &mut self.all {
                campaign.demotions.cancel_deferred();
            }
        }

        let applies = |campaign: &&mut Campaign<I>| campaign.accepts(id) != Some(false);
        for campaign in self.all.iter_mut().filter(applies) {
            if campaign.needs_quorum() {
                campaign.on_up_with_quorum(addr, rank, records, reachability);
            } else if let Some((peer, rank)) = down_peer.zip(rank) {
                campaign.on_return_without_quorum(now, Position::new(rank, addr), peer, records);
            }
        }
    }

    pub(crate) fn on_left(&mut self, addr: MemberKey) {
        for campaign in &mut self.all {
            campaign.on_left(addr);
        }
    }

    /// Ends the demotions of a peer once it has a greater rank, or has departed (`None`).
    pub(crate) fn on_rank(&mut self, addr: MemberKey, rank: Option<u64>) {
        for campaign in &mut self.all {
            campaign.demotions.on_rank(addr, rank);
        }
    }

    /// Warns of a small quorum, and once if this node stays a candidate in two elections.
    pub(crate) fn warn_if_misconfigured(&mut self, now: Instant) {
        for campaign in &mut self.all {
            if let Some(fault) = campaign.small_quorum(now)
                && campaign.log.admit(now)
            {
                tracing::warn!("{fault}");
            }
        }

        let starts = self.iter().filter_map(|campaign| campaign.candidate_since);
        let elections = starts.filter(|at| *at + REPLACED_WITHIN <= now).count();
        if elections > 1 && !replace(&mut self.has_warned, true) {
            tracing::warn!(
                "this member is a candidate in several elections, which share one rank and token; \
                 let the leader of one election run all jobs, or spread them with the ring"
            );
        }
    }

    /// Returns the most advanced turn among the elections that this node leads or is about to.
    pub(crate) fn prospect(
        &self,
        records: &Records<I>,
        reachability: &ReachabilityCheck<I>,
    ) -> Option<Turn> {
        let prospect = |campaign: &Campaign<I>| campaign.prospect(records, reachability, None);
        self.iter().filter_map(prospect).max()
    }

    /// Returns whether this node must step down, because it is first in an election whose quorum is
    /// alive but does not respond. Another candidate may reach it, and they all wait for this node.
    pub(crate) fn is_blocking(
        &mut self,
        now: Instant,
        records: &Records<I>,
        reachability: &ReachabilityCheck<I>,
    ) -> bool {
        let is_stuck = |campaign: &Campaign<I>| {
            campaign.needs_quorum()
                && campaign.turn() != Turn::Waiting
                && !campaign.is_quorum_as_last_read(records, |addr| reachability.may_respond(addr))
                && campaign.is_quorum_as_last_read(records, |_| true)
                && campaign.is_first(records, None)
        };
        if !self.iter().any(is_stuck) {
            return false;
        }
        let leads_another = self.prospect(records, reachability).is_some();
        let mut is_blocking = false;
        for campaign in self.all.iter_mut().filter(|campaign| is_stuck(campaign)) {
            if !leads_another
                && campaign.is_quorum_as_last_read(records, |addr| !records.peers[addr].is_suspect)
            {
                is_blocking = true;
            } else if campaign.log.admit(now) {
                tracing::warn!(
                    quorum = campaign.quorum_size(),
                    leads_another,
                    "the election has no leader, because this member is first in line and too few \
                     candidates respond"
                );
            }
        }
        is_blocking
    }

    /// Returns the demotions for this node's election record, lowest rank first, up to a limit.
    pub(crate) fn demotions(&self, records: &Records<I>) -> Vec<(MemberKey, u64)> {
        let all = BTreeSet::from_iter(self.iter().flat_map(|campaign| campaign.demotions(records)));
        all.into_iter()
            .take(DEMOTIONS_MAX)
            .map(|(rank, addr)| (addr, rank))
            .collect()
    }
}
