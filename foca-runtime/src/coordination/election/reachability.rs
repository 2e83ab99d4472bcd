//! Reachability checks for elections with a quorum.
//!
//! The failure detector probes one member per period, and slows down when it suspects its own
//! network, so the minority side of a partition would need minutes to declare the majority down.
//! After a failed probe, this node therefore pings all election participants at once. Heartbeats
//! would add traffic to an idle cluster, so while probes succeed, only the tick of a job causes pings.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::{replace, take};
use std::time::Duration;

use foca_core::{Config, Instant};
use foca_meta::{QUERY_TIME_MAX, QueryError};

use crate::Addressable;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::ranking::Records;
use crate::coordination::election::turn::Turn;

/// Number of consecutive pings that a peer must miss before the first candidate stops waiting for
/// it. One would turn a burst of packet loss into a change of leader.
const MISSED_PINGS_MAX: u32 = 2;

/// Number of consecutive pings that all peers must miss before this node concludes that it has only
/// one-way links. It is higher because peers see the remedy as a restart.
const ONE_WAY_PINGS: u32 = 3;

/// The longest pause of its quorum that a candidate waits for. A leader on the minority side of a
/// partition must stop soon, because a firewall that rejects probes voids the majority's tolerance.
pub(crate) const QUORUM_PAUSE_MAX: Duration = Duration::from_secs(3);

/// How many times longer a slow ping waits. It is retransmitted that much less often, and accepts a
/// response that has waited in a full queue.
const SLOW_PING_FACTOR: u32 = 8;

/// Probe periods for which a node prefers slow pings after it has stepped down for lack of a quorum.
/// Its own pings may have filled its uplink, and would do so again at its next turn.
const BACKOFF_PERIODS: u32 = 120;

/// Probe periods after a round of pings in which a follower's failed probes start no other. On a
/// slow link, the pings themselves make probes fail.
const ROUND_INTERVAL_PERIODS: u32 = 20;

/// The most responses that a tick waits for. Pings to all candidates could fill a slow uplink.
const CONFIRMATIONS_MAX: usize = 2;

pub(crate) struct ReachabilityCheck<I> {
    /// The peers to ping.
    queued: VecDeque<I>,
    /// Pings in flight, by query ID.
    pending: BTreeMap<u32, I>,
    /// The slow ones among them.
    slow: BTreeSet<u32>,
    /// The peers that the current check of [`confirm_tick`](Self::confirm_tick) has pinged.
    asked: BTreeSet<MemberKey>,
    /// The number of consecutive pings that each active participant has missed, if any.
    missed: BTreeMap<MemberKey, u32>,
    /// Peers that are reachable again, and since when. They count only after the handover delay,
    /// because they may have elected another leader, which needs that long to demote this node.
    returned: VecDeque<(Instant, MemberKey)>,
    /// Whether there is a new reason to doubt the quorum, and so to ping all participants.
    pub(crate) is_in_doubt: bool,
    /// The end of the [`ROUND_INTERVAL_PERIODS`].
    next_round_at: Instant,
    /// The end of the [`BACKOFF_PERIODS`].
    backs_off_until: Instant,
    was_probing_indirectly: bool,
    /// A peer that refuted a suspicion although it missed pings, and how many it had missed then.
    refuted: Option<(MemberKey, u32)>,
    pub(crate) probe_period: Duration,
    /// Whether this node has acted on one-way links since a ping last got a response.
    has_remedied: bool,
}

impl<I: Addressable> ReachabilityCheck<I> {
    pub(crate) const fn new() -> Self {
        Self {
            queued: VecDeque::new(),
            pending: BTreeMap::new(),
            slow: BTreeSet::new(),
            asked: BTreeSet::new(),
            missed: BTreeMap::new(),
            returned: VecDeque::new(),
            is_in_doubt: false,
            next_round_at: Instant::ZERO,
            backs_off_until: Instant::ZERO,
            was_probing_indirectly: false,
            refuted: None,
            probe_period: Duration::ZERO,
            has_remedied: false,
        }
    }

    /// Handles the state of the failure detector: whether a probe has failed since the previous
    /// call, and whether the current one depends on relays.
    pub(crate) fn on_probe(
        &mut self,
        now: Instant,
        turn: Turn,
        has_failed: bool,
        is_indirect: bool,
    ) {
        let is_first = turn != Turn::Waiting;
        self.is_in_doubt |= has_failed && (is_first || now >= self.next_round_at);

        // A first candidate that reaches its peers only through relays blocks the election.
        let needs_relay = is_first && is_indirect;
        self.is_in_doubt |= !replace(&mut self.was_probing_indirectly, needs_relay) && needs_relay;
    }

    /// Pings all participants after a stall. That includes those with a ping in flight, because
    /// its response may have waited in the socket since before the stall.
    pub(crate) fn on_stall(&mut self, records: &Records<I>) {
        self.queued = records.peers.values().map(|it| it.id.clone()).collect();
        self.is_in_doubt = true;
    }

    /// Starts the [`BACKOFF_PERIODS`].
    pub(crate) fn back_off(&mut self, now: Instant) {
        self.backs_off_until = now + self.probe_period.saturating_mul(BACKOFF_PERIODS);
    }

    /// Returns whether the next ping to `peer` gets the [`SLOW_PING_FACTOR`].
    pub(crate) fn needs_slow_ping(&self, now: Instant, turn: Turn, peer: &I) -> bool {
        let addr = MemberKey::new(peer);
        // A leader stops at its first missed ping, so that one is never slow.
        let ends_term = turn == Turn::Led && !self.missed.contains_key(&addr);
        let is_slow = now < self.backs_off_until && !ends_term
            || turn == Turn::Waiting && !self.may_respond(&addr);
        let tests_one_way =
            self.refuted.is_some_and(|(it, _)| it == addr) && !self.is_refuted_peer_silent();
        is_slow && !tests_one_way
    }

    /// Returns the timeout of the next ping to `peer`.
    pub(crate) fn timeout(&self, peer: &I, is_slow: bool, config: &Config) -> Duration {
        // With `lan`, this allows six attempts (ASK-6).
        let usual = config.probe_period * 3 / 2;
        let pause = config.pause_tolerance.min(QUORUM_PAUSE_MAX);

        // A leader stops at the first missed ping, because peers that get ICMP errors tolerate no
        // pause. It steps down at the second, which waits for the rest of a tolerated one.
        let first = usual.max(pause / 2);
        let timeout = if is_slow {
            first.saturating_mul(SLOW_PING_FACTOR)
        } else if self.missed.get(&MemberKey::new(peer)) == Some(&1) {
            2 * usual + pause - first
        } else {
            first
        };
        timeout.min(QUERY_TIME_MAX)
    }

    /// Queues pings to all election participants if the quorum is in doubt. Returns whether a
    /// returned peer counts again.
    pub(crate) fn run(&mut self, now: Instant, delay: Duration, records: &Records<I>) -> bool {
        if take(&mut self.is_in_doubt) {
            self.next_round_at = now + self.probe_period.saturating_mul(ROUND_INTERVAL_PERIODS);
            let pinged = self.pending.values().chain(&self.queued);
            let pinged: BTreeSet<_> = pinged.map(MemberKey::new).collect();
            let others = records
                .peers
                .iter()
                .filter(|(addr, _)| !pinged.contains(addr));
            self.queued.extend(others.map(|(_, peer)| peer.id.clone()));
        }
        let delay = self.return_delay(delay);
        let expired = self.returned.partition_point(|(at, _)| *at + delay <= now);
        self.returned.drain(..expired).count() > 0
    }

    /// Returns how long a returned peer does not count. The sides of a partition merge at the pace
    /// of the probe period, which may be longer than the handover delay.
    fn return_delay(&self, handover_delay: Duration) -> Duration {
        handover_delay.max(self.probe_period * 2)
    }

    /// Pings the first few `candidates`. Returns whether enough of them have responded since the
    /// call that set `is_new`.
    pub(crate) fn confirm_tick<'a>(
        &mut self,
        candidates: impl Iterator<Item = &'a I>,
        quorum: usize,
        is_new: bool,
    ) -> bool
    where
        I: 'a,
    {
        if is_new {
            self.asked.clear();
        }
        let needed = quorum.saturating_sub(1).min(CONFIRMATIONS_MAX);
        let lost = self.missed_pings();
        let silent = self.unreachable(Turn::First);

        // Twice as many are asked, so that a peer that has just failed delays no tick.
        let peers = candidates.filter(|peer| !lost.contains(&MemberKey::new(*peer)));
        let (mut responded, mut awaited) = (0, 0);
        for peer in peers.take(2 * needed) {
            let addr = MemberKey::new(peer);
            let is_unasked = self.asked.insert(addr);
            if silent.contains(&addr) {
                awaited += 1;
            } else if is_unasked {
                self.queued.push_back(peer.clone());
                awaited += 1;
            } else {
                responded += 1;
            }
        }

        // Candidates without an election record cannot be pinged.
        responded >= needed || awaited == 0
    }

    pub(crate) fn poll_ping(&mut self) -> Option<I> {
        self.queued.pop_front()
    }

    /// Records the query ID of a ping, or why it was not sent.
    pub(crate) fn on_ping(
        &mut self,
        now: Instant,
        peer: I,
        is_slow: bool,
        sent: &Result<u32, QueryError>,
    ) {
        match sent {
            Ok(query_id) => {
                self.pending.insert(*query_id, peer);
                self.slow.extend(is_slow.then_some(*query_id));
            }
            // That says nothing about the peer, so the next run tries again.
            Err(QueryError::TooMany) => self.is_in_doubt = true,
            // A peer that can never be pinged is left to the failure detector.
            Err(_) => self.on_reached(now, MemberKey::new(&peer)),
        }
    }

    /// Returns whether a peer may still respond to its pings.
    pub(crate) fn may_respond(&self, addr: &MemberKey) -> bool {
        self.missed.get(addr) < Some(&MISSED_PINGS_MAX)
    }

    /// Handles a peer's refutation, which shows that gossip flows in both directions.
    pub(crate) fn on_refuted(&mut self, peer: &I) {
        let addr = MemberKey::new(peer);
        if let (None, Some(missed)) = (self.refuted, self.missed.get(&addr)) {
            self.refuted = Some((addr, *missed));
            // The ping in flight may be a slow one, which would delay the conclusion.
            self.queued.push_back(peer.clone());
        }
    }

    /// Returns whether the peer that refuted has kept missing pings. One that resumes after a pause
    /// refutes too, but then responds.
    fn is_refuted_peer_silent(&self) -> bool {
        self.refuted.is_some_and(|(addr, missed)| {
            self.missed.get(&addr) >= Some(&(missed + MISSED_PINGS_MAX))
        })
    }

    /// Returns whether no participant responds to this node, although one of them is
    /// running. Gossip can keep such a node alive, while no peer can pull its election record.
    pub(crate) fn is_one_way(&self, records: &Records<I>) -> bool {
        let has_missed = |addr| self.missed.get(addr) >= Some(&ONE_WAY_PINGS);
        !self.has_remedied && self.is_refuted_peer_silent() && records.peers.keys().all(has_missed)
    }

    pub(crate) const fn on_one_way_remedy(&mut self) {
        self.has_remedied = true;
    }

    /// Handles a completed ping, and repeats it if it was missed. Returns whether it was missed, or
    /// `None` if the query was not a ping.
    pub(crate) fn on_response(
        &mut self,
        now: Instant,
        records: &Records<I>,
        query_id: u32,
        error: Option<&QueryError>,
    ) -> Option<bool> {
        let peer = self.pending.remove(&query_id)?;
        self.slow.remove(&query_id);
        let addr = MemberKey::new(&peer);
        let is_active = records
            .peers
            .get(&addr)
            .is_some_and(|known| known.id == peer);
        let is_missed = is_active && error == Some(&QueryError::NoAnswer);
        if is_missed {
            *self.missed.entry(addr).or_default() += 1;
            // A refutation may have started a later ping.
            let later = self.pending.range(query_id..).map(|(_, other)| other);
            if !later.chain(&self.queued).any(|other| *other == peer) {
                self.queued.push_back(peer);
            }
        } else {
            self.has_remedied &= !is_active;
            self.on_reached(now, addr);
        }
        Some(is_missed)
    }

    fn on_reached(&mut self, now: Instant, addr: MemberKey) {
        if self.missed.contains_key(&addr) {
            self.on_up(now, addr, true);
        }
    }

    /// Handles a peer that is new, or `has_returned` after being unreachable or down.
    pub(crate) fn on_up(&mut self, now: Instant, addr: MemberKey, has_returned: bool) {
        self.on_departed(addr);
        if has_returned {
            self.returned.push_back((now, addr));
        }
    }

    pub(crate) fn on_departed(&mut self, addr: MemberKey) {
        self.missed.remove(&addr);
        self.refuted.take_if(|(refuted, _)| *refuted == addr);
    }

    /// Returns the active peers that have missed a ping, or have only just returned. Unlike
    /// [`unreachable`](Self::unreachable), this ignores pings in flight.
    pub(crate) fn missed_pings(&self) -> BTreeSet<MemberKey> {
        let returned = self.returned.iter().map(|(_, addr)| addr);
        self.missed.keys().chain(returned).copied().collect()
    }

    /// Returns the active peers that do not count towards the quorum of a candidate at this turn.
    pub(crate) fn unreachable(&self, turn: Turn) -> BTreeSet<MemberKey> {
        let mut peers = self.missed_pings();
        let awaited = self.pending.iter().filter(|it| self.awaits(turn, *it.0));
        peers.extend(awaited.map(|(_, peer)| MemberKey::new(peer)));
        peers
    }

    /// Returns whether the peer of a ping in flight counts only once it responds.
    pub(crate) fn awaits(&self, turn: Turn, query_id: u32) -> bool {
        match turn {
            Turn::Waiting => false,
            // Its pings may outlast the handover delay.
            Turn::First => true,
            // A slow ping from before its term may outlast the election of a successor.
            Turn::Led => self.slow.contains(&query_id),
        }
    }

    pub(crate) fn poll_timeout(&self, delay: Duration) -> Option<Instant> {
        let delay = self.return_delay(delay);
        self.returned.front().map(|(at, _)| *at + delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[test]
    fn ping_without_room_is_repeated_and_reaches_no_peer() {
        let peer = NodeId::new(([10, 0, 0, 1], 7946).into(), 1);
        let mut check = ReachabilityCheck::new();
        check.missed.insert(MemberKey::new(&peer), MISSED_PINGS_MAX);
        check.on_ping(Instant::ZERO, peer, false, &Err(QueryError::TooMany));
        assert!(check.is_in_doubt && !check.may_respond(&MemberKey::new(&peer)));
    }

    /// Rule: LEAD-8
    #[test]
    fn leader_does_not_count_a_peer_whose_slow_ping_is_in_flight() {
        let peer = NodeId::new(([10, 0, 0, 1], 7946).into(), 1);
        for (is_slow, expected) in [(false, [0, 1, 0]), (true, [0, 1, 1])] {
            let mut check = ReachabilityCheck::new();
            check.on_ping(Instant::ZERO, peer, is_slow, &Ok(7));
            let turns = [Turn::Waiting, Turn::First, Turn::Led];
            assert_eq!(turns.map(|turn| check.unreachable(turn).len()), expected);
        }
    }
}
