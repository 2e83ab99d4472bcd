//! Peers that are down, and on which side of the partition this node was meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::{Identity, Instant};

/// Failures at most this far apart count as one outage. An isolated node declares its peers down one by one.
const OUTAGE_GAP: Duration = Duration::from_secs(60);

/// A peer that is down.
pub(crate) struct Absence {
    generation: u64,
    /// Its rank, if it is a participant.
    pub(crate) rank: Option<u64>,
    /// Active members before the outage.
    members_before: usize,
    /// The fewest active members during the absence.
    members_during: usize,
    /// Whether this node, and not the peer, was cut off from a cluster of more than two. An isolated node is slow to
    /// declare its peers down, and may be back before it has lost half of them.
    pub(crate) was_isolated: bool,
}

impl Absence {
    /// Whether this node lost more than half of the cluster. Then it was probably the one that was cut off.
    pub(crate) const fn was_in_minority(&self) -> bool {
        self.members_during * 2 < self.members_before
    }
}

/// At most one entry per record of the member table.
pub(crate) struct Absences<I: Identity> {
    absent: BTreeMap<I::Addr, Absence>,
    /// The last failure, and the active members before the outage that it belongs to.
    outage: Option<(Instant, usize)>,
}

impl<I: Identity> Absences<I> {
    pub(crate) const fn new() -> Self {
        Self {
            absent: BTreeMap::new(),
            outage: None,
        }
    }

    /// Records that `peer` was declared down, which leaves `members` active ones, this node included.
    pub(crate) fn on_down(
        &mut self,
        now: Instant,
        peer: &I,
        rank: Option<u64>,
        members: usize,
        is_isolated: bool,
    ) {
        let ongoing = self.outage.filter(|(last, _)| now < *last + OUTAGE_GAP);
        let members_before = ongoing.map_or(0, |(_, before)| before).max(members + 1);
        self.outage = Some((now, members_before));
        for absence in self.absent.values_mut() {
            absence.members_during = absence.members_during.min(members);
        }
        let absence = Absence {
            generation: peer.generation(),
            rank,
            members_before,
            members_during: members,
            was_isolated: is_isolated && members_before > 2,
        };
        self.absent.insert(peer.addr().clone(), absence);
    }

    /// A graceful leave shrinks the cluster, and says nothing about a partition.
    pub(crate) fn on_left(&mut self) {
        if let Some((_, members_before)) = &mut self.outage {
            *members_before = members_before.saturating_sub(1);
        }
        for absence in self.absent.values_mut() {
            absence.members_before = absence.members_before.saturating_sub(1);
        }
    }

    /// Ends the absence at the address of `peer`, and returns it unless the peer has restarted.
    pub(crate) fn on_up(&mut self, peer: &I) -> Option<Absence> {
        let absence = self.absent.remove(peer.addr())?;
        (absence.generation == peer.generation()).then_some(absence)
    }

    /// Drops the peers that the member table has forgotten.
    pub(crate) fn retain(&mut self, is_known: impl Fn(&I::Addr) -> bool) {
        self.absent.retain(|addr, _| is_known(addr));
    }

    pub(crate) fn ranks(&self) -> impl Iterator<Item = u64> {
        self.absent.values().filter_map(|absence| absence.rank)
    }
}
