//! The state of this node in one of its elections.
//!
//! The driver cannot run the candidate filter, so a campaign keeps the filter's latest results. That
//! lets the node demote peers and step down while the application sleeps.

use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::{Arc, Weak};

use foca_core::Instant;

use crate::Addressable;
use crate::election::Context;
use crate::election::demotions::Demotions;
use crate::election::member_key::MemberKey;
use crate::election::ranking::{Position, Records, Tally};
use crate::election::reachability::ReachabilityCheck;
use crate::log_throttle::LogThrottle;

/// Identifies the campaign of an [`Election`](crate::Election) and its clones.
#[derive(Clone)]
pub(crate) struct CampaignId {
    handle: Arc<()>,
    created_at: &'static Location<'static>,
}

impl CampaignId {
    #[track_caller]
    pub(crate) fn new() -> Self {
        Self {
            handle: Arc::new(()),
            created_at: Location::caller(),
        }
    }
}

/// The progress of this node since it last moved to the back of the line or was replaced.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Turn {
    Waiting,
    First,
    Led,
}

pub(crate) struct Campaign<I> {
    handle: Weak<()>,
    created_at: &'static Location<'static>,
    pub(crate) quorum: usize,
    /// Whether the filter accepted each participant. Includes peers that are down, because their
    /// return must not wait for the application.
    candidacies: BTreeMap<MemberKey, (I, bool)>,
    /// The number of candidates that cannot be pinged, because they publish no election record.
    unrecorded: usize,
    pub(crate) turn: Turn,
    /// The start of a handover delay that applies to this election alone.
    pub(crate) paused_at: Option<Instant>,
    pub(crate) demotions: Demotions,
    /// The generation of the next candidate that runs version 0.1.0.
    legacy_successor: Option<u64>,
    pub(crate) log: LogThrottle,
}

impl<I: Addressable> Campaign<I> {
    /// Returns the position of the campaign of `id`, and adds one if necessary.
    ///
    /// An application may create its election anew for each call, and filters cannot be compared.
    /// So a new ID inherits a dropped campaign from the same line of code, or else an unused one.
    pub(crate) fn find(campaigns: &mut Vec<Self>, id: &CampaignId) -> usize {
        let handle = Arc::downgrade(&id.handle);
        let find = |matches: &dyn Fn(&Self) -> bool| campaigns.iter().position(matches);
        let index = find(&|known| known.handle.ptr_eq(&handle))
            .or_else(|| find(&|known| known.is_dropped() && known.created_at == id.created_at))
            .or_else(|| find(&|known| known.is_dropped() && known.is_unread()));
        if let Some(index) = index {
            campaigns[index].handle = handle;
            campaigns[index].created_at = id.created_at;
            return index;
        }
        campaigns.push(Self {
            handle,
            created_at: id.created_at,
            quorum: 1,
            candidacies: BTreeMap::new(),
            unrecorded: 0,
            turn: Turn::Waiting,
            paused_at: None,
            demotions: Demotions::default(),
            legacy_successor: None,
            log: LogThrottle::default(),
        });
        campaigns.len() - 1
    }

    /// Stores the results of the filter. They advance this node's turn only if they are current.
    pub(crate) fn update(
        &mut self,
        context: &Context<'_, I>,
        mut tally: Tally<I>,
        is_current: bool,
    ) {
        self.warn_if_blocked(context.now, &tally);
        let recorded = tally
            .candidacies
            .values()
            .filter(|(_, is_candidate)| *is_candidate);
        self.unrecorded = tally.candidates - recorded.count();
        self.candidacies
            .retain(|_, (id, _)| context.members.contains(id.addr()));
        self.candidacies.append(&mut tally.candidacies);
        self.legacy_successor = tally.legacy_successor;
        let Some(overtaken) = tally.overtaken.filter(|_| is_current) else {
            return;
        };
        self.turn = self.turn.max(if tally.leader.is_some() {
            Turn::Led
        } else {
            Turn::First
        });
        // A suspect that was passed over must not take over when it turns out to be alive.
        if self.has_quorum() && tally.leader.is_some() {
            overtaken
                .into_iter()
                .for_each(|position| self.demotions.insert(position));
        }
    }

    /// Logs the obstacles that an election cannot overcome by itself.
    fn warn_if_blocked(&mut self, now: Instant, tally: &Tally<I>) {
        let candidates = tally.candidates;
        let quorum = self.quorum.max(1);
        if !(tally.is_leader_absent || candidates < quorum) || !self.log.admit(now) {
            return;
        }
        match &tally.leader {
            Some(leader) => tracing::warn!(
                leader = %leader.id.endpoint(),
                "the first candidate has not joined the election yet; no member leads until it \
                 does, unless it runs 0.1.0"
            ),
            None => tracing::warn!(
                candidates,
                quorum,
                "the election has no leader, because too few active members match its filter"
            ),
        }
    }

    pub(crate) fn is_dropped(&self) -> bool {
        self.handle.strong_count() == 0
    }

    /// Returns whether the filter has yet to run.
    pub(crate) fn is_unread(&self) -> bool {
        self.candidacies.is_empty()
    }

    /// Returns whether the two filters may be the same, because they disagree about no member.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        let mut results = other.candidacies.values();
        results.all(|(id, is_candidate)| self.accepts(id) != Some(!is_candidate))
    }

    /// Returns whether the next candidate would not see that `rank` is behind it.
    pub(crate) fn must_renew(&self, rank: u64) -> bool {
        self.legacy_successor.is_some_and(|next| next <= rank)
    }

    pub(crate) const fn has_quorum(&self) -> bool {
        self.quorum > 1
    }

    /// Returns whether the filter accepted this process, or `None` if it has not seen it.
    pub(crate) fn accepts(&self, id: &I) -> Option<bool> {
        let (known, is_candidate) = self.candidacies.get(&MemberKey::new(id))?;
        (known == id).then_some(*is_candidate)
    }

    /// Returns whether the member at `addr` counts as a candidate. One that the filter has not seen
    /// does, except that it cannot end this node's turn.
    pub(crate) fn is_candidate(&self, addr: MemberKey) -> bool {
        let known = self.candidacies.get(&addr);
        known.map_or(self.turn == Turn::Waiting, |(_, is_candidate)| {
            *is_candidate
        })
    }

    /// Returns whether this node is first in line, not counting the peer at `except`.
    pub(crate) fn is_first(&self, records: &Records<I>, except: Option<MemberKey>) -> bool {
        let is_in_line = |position: Position| {
            let is_candidate = |addr| self.is_candidate(addr);
            is_candidate(position.addr)
                && !records.is_passed_over(position, self.quorum, is_candidate)
        };
        let own = records.own_position;
        let mut ahead = records
            .iter()
            .map(|(position, _)| position)
            .filter(|position| {
                *position < own
                    && Some(position.addr) != except
                    && !self.demotions.contains(position.addr)
            });
        !ahead.any(is_in_line) && is_in_line(own)
    }

    /// Returns whether this node and the active candidates that `counts` accepts make a quorum.
    pub(crate) fn is_quorum(
        &self,
        records: &Records<I>,
        counts: impl Fn(&MemberKey) -> bool,
    ) -> bool {
        let peers = records
            .peers
            .keys()
            .filter(|addr| self.is_candidate(**addr) && counts(addr));
        1 + self.unrecorded + peers.count() >= self.quorum
    }

    /// Returns this node's turn, if it is first in line without `except` and reaches its quorum.
    pub(crate) fn prospect(
        &self,
        records: &Records<I>,
        reachability: &ReachabilityCheck<I>,
        except: Option<MemberKey>,
    ) -> Option<Turn> {
        let unreachable = reachability.unreachable(false);
        let can_lead = !self.is_unread()
            && self.is_first(records, except)
            && self.is_quorum(records, |addr| !unreachable.contains(addr));
        can_lead.then_some(self.turn)
    }

    /// Returns the demotions to publish. A peer that the filter has not seen is presumed to be a
    /// candidate, unless a leader would risk unseating the leader of another election.
    pub(crate) fn demotions(&self, records: &Records<I>) -> impl Iterator<Item = (u64, MemberKey)> {
        self.demotions.iter().filter(move |(_, addr)| {
            // A peer without a record would never obey, and so never free its place in the list.
            records.peers.get(addr).is_some_and(|peer| {
                let is_presumed = !self.has_quorum() || !peer.record.may_lead();
                self.accepts(&peer.id).unwrap_or(is_presumed)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    /// Adds a campaign whose filter has run.
    fn read(campaigns: &mut Vec<Campaign<NodeId>>, id: &CampaignId) {
        let index = Campaign::find(campaigns, id);
        let member = NodeId::new(([127, 0, 0, 1], 7946).into(), 1);
        let candidacies = &mut campaigns[index].candidacies;
        candidacies.insert(MemberKey::new(&member), (member, true));
    }

    #[test]
    fn election_that_is_created_for_each_call_keeps_one_campaign() {
        let mut campaigns = Vec::new();
        for _ in 0..3 {
            read(&mut campaigns, &CampaignId::new());
            read(&mut campaigns, &CampaignId::new());
        }
        assert_eq!(campaigns.len(), 2);
    }

    #[test]
    fn elections_from_one_line_that_exist_together_have_a_campaign_each() {
        let mut campaigns = Vec::new();
        let ids = [(); 3].map(|()| CampaignId::new());
        for id in ids.iter().chain(&ids) {
            read(&mut campaigns, id);
        }
        assert_eq!(campaigns.len(), 3);
    }

    #[test]
    fn dropped_election_that_was_never_read_leaves_no_campaign() {
        let mut campaigns = Vec::new();
        Campaign::find(&mut campaigns, &CampaignId::new());
        read(&mut campaigns, &CampaignId::new());
        assert_eq!(campaigns.len(), 1);
    }
}
