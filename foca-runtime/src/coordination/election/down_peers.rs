//! Tracking of peers that are down, to infer which side of a partition this node was on.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::{Identity, Instant};

/// Maximum time between two peer failures that count as one outage. Failures are grouped because an
/// isolated node declares its peers down one by one.
const OUTAGE_GAP: Duration = Duration::from_secs(60);

/// The election's record of a peer that was declared down.
pub(crate) struct DownPeer {
    generation: u64,
    /// The peer's rank in leader election (the lowest leads), if it is a candidate.
    pub(crate) rank: Option<u64>,
    /// Number of active members before the series of failures that included this peer.
    members_before: usize,
    /// Lowest number of active members while the peer was down.
    members_during: usize,
    /// Number of other down peers that have returned since.
    returned: usize,
    /// Whether this node, rather than the peer, was cut off from a cluster of more than two
    /// members. The member counts alone can miss this, because an isolated node is slow to declare
    /// peers down and may reconnect before it has lost half of them.
    pub(crate) was_isolated: bool,
}

impl DownPeer {
    /// Returns whether this node lost more than half of the cluster while the peer was down, which
    /// suggests that it was on the minority side of a partition.
    pub(crate) const fn was_in_minority(&self) -> bool {
        self.members_during * 2 < self.members_before
    }
}

/// Peers that are currently down. Bounded by the size of the member table.
pub(crate) struct DownPeers<I: Identity> {
    absent: BTreeMap<I::Addr, DownPeer>,
    /// The time of the most recent peer failure, and the number of active members before that
    /// series of failures began.
    outage: Option<(Instant, usize)>,
}

impl<I: Identity> DownPeers<I> {
    pub(crate) const fn new() -> Self {
        Self {
            absent: BTreeMap::new(),
            outage: None,
        }
    }

    /// Records that `peer` was declared down. `members` is the number of remaining active members,
    /// including this node.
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
        for down_peer in self.absent.values_mut() {
            down_peer.members_during = down_peer.members_during.min(members);
        }
        let down_peer = DownPeer {
            generation: peer.generation(),
            rank,
            members_before,
            members_during: members,
            returned: 0,
            was_isolated: is_isolated && members_before > 2,
        };
        self.absent.insert(peer.addr().clone(), down_peer);
    }

    /// Lowers the expected cluster size after a graceful leave, which is no evidence of a
    /// partition.
    pub(crate) fn on_left(&mut self) {
        if let Some((_, members_before)) = &mut self.outage {
            *members_before = members_before.saturating_sub(1);
        }
        for down_peer in self.absent.values_mut() {
            down_peer.members_before = down_peer.members_before.saturating_sub(1);
        }
    }

    /// Handles a peer that is active again: removes the record of its failure, and returns that
    /// record if the peer still has the same generation.
    pub(crate) fn on_up(&mut self, peer: &I) -> Option<DownPeer> {
        let is_same = |down_peer: &DownPeer| down_peer.generation == peer.generation();
        let mut down_peer = self.absent.remove(peer.addr()).filter(is_same)?;
        for other in self.absent.values_mut() {
            other.returned += 1;
        }
        // Crashed members do not return. So if more members have returned, counting this peer, than
        // had stayed active, it was this node that was cut off.
        down_peer.was_isolated |=
            down_peer.was_in_minority() && down_peer.returned >= down_peer.members_during;
        Some(down_peer)
    }

    /// Drops the entries of peers that are no longer in the member table.
    pub(crate) fn retain(&mut self, is_known: impl Fn(&I::Addr) -> bool) {
        self.absent.retain(|addr, _| is_known(addr));
    }

    pub(crate) fn ranks(&self) -> impl Iterator<Item = u64> {
        self.absent.values().filter_map(|down_peer| down_peer.rank)
    }
}
