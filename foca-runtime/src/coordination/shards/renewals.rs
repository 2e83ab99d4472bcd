//! The pings that renew a node's leases (SHARD-5). All of its groups share them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use foca_core::Instant;
use foca_meta::{QUERY_TIME_MAX, QueryError};

use crate::coordination::election::electorate::Electorate;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::shards::timing::{Timing, earlier};

/// Maximum number of pings in flight to one voter. With fewer, leases lapse at 40 % packet loss.
/// More fill slow uplinks.
const IN_FLIGHT_MAX: u8 = 3;

/// Sends a ping with a timeout. Returns its query ID, unless it could not be sent.
pub(crate) type SendPing<'a, I> = &'a mut dyn FnMut(&I, Duration) -> Option<u32>;

/// What one group needs from the voters.
pub(super) struct Need<'a, I> {
    pub(super) electorate: &'a Electorate<I>,
    pub(super) me: MemberKey,
    pub(super) timing: Timing,
    /// Responses to earlier requests are of no use.
    pub(super) not_before: Instant,
    pub(super) has_lease: bool,
}

#[derive(Clone, Copy, Default)]
struct Voter {
    /// When this node sent the latest probe or ping that the voter has responded to.
    confirmed: Option<Instant>,
    /// When this node sent the latest ping, if that has no response.
    unconfirmed: Option<Instant>,
    in_flight: u8,
}

#[derive(Default)]
pub(super) struct Renewals {
    voters: BTreeMap<MemberKey, Voter>,
    /// The voter of each ping in flight, and when it was sent, by query ID.
    pings: BTreeMap<u32, (MemberKey, Instant)>,
    /// The end of the latest system suspend. Earlier requests are older than the clock says.
    resumed_at: Option<Instant>,
}

impl Renewals {
    pub(super) const fn on_suspension(&mut self, now: Instant) {
        self.resumed_at = Some(now);
    }

    /// Handles the direct ack of a probe, which saves a ping.
    pub(super) fn on_probe_ack(&mut self, now: Instant, peer: MemberKey, rtt: Duration) {
        let voter = self.voters.entry(peer).or_default();
        voter.confirmed = voter.confirmed.max(Some(earlier(now, rtt)));
    }

    /// Handles a completed query. Returns whether it was a ping that got its response.
    pub(super) fn on_response(&mut self, query_id: u32, error: Option<&QueryError>) -> bool {
        let Some((addr, sent_at)) = self.pings.remove(&query_id) else {
            return false;
        };
        let voter = self.voters.entry(addr).or_default();
        debug_assert!(voter.in_flight > 0, "a voter is kept while it is pinged");
        voter.in_flight -= 1;

        // The response to a ping declines it (ASK-6).
        let has_responded = error == Some(&QueryError::Unanswered);
        if has_responded {
            voter.unconfirmed.take_if(|at| *at <= sent_at);
            voter.confirmed = voter.confirmed.max(Some(sent_at));
        }
        has_responded
    }

    /// Returns the latest time such that a quorum has responded to requests sent then or later.
    pub(super) fn confirmed<I>(
        &self,
        now: Instant,
        electorate: &Electorate<I>,
        me: MemberKey,
    ) -> Option<Instant> {
        let at = electorate.quorum_value(|addr| {
            if *addr == me {
                Some(now)
            } else {
                self.voter(addr).confirmed
            }
        });
        at.filter(|at| Some(*at) >= self.resumed_at)
    }

    /// Pings as many voters as a quorum of recent responses lacks. Returns when to call it again.
    pub(super) fn renew<I>(
        &mut self,
        now: Instant,
        need: &Need<'_, I>,
        send: SendPing<'_, I>,
    ) -> Instant {
        let Timing {
            renewal_interval,
            retry_interval,
            ..
        } = need.timing;
        if self.due(need) <= Some(now) {
            self.ping(now, need, send);
        }

        let expired = Some(earlier(now, 2 * need.timing.lease));
        self.voters
            .retain(|_, it| it.in_flight > 0 || it.confirmed.max(it.unconfirmed) > expired);

        let due = self.due(need).filter(|at| *at > now);
        due.unwrap_or(now + retry_interval)
            .min(now + renewal_interval)
    }

    /// Returns when the recent responses and the recent pings together stop making a quorum.
    fn due<I>(&self, need: &Need<'_, I>) -> Option<Instant> {
        let interval = need.timing.renewal_interval;
        need.electorate
            .quorum_value(|addr| self.is_covered_until(addr, need, interval))
    }

    /// Returns until when a voter needs no ping, if a response serves for `interval`.
    fn is_covered_until<I>(
        &self,
        addr: &MemberKey,
        need: &Need<'_, I>,
        interval: Duration,
    ) -> Option<Instant> {
        if *addr == need.me {
            return Some(Instant::MAX);
        }
        let voter = self.voter(addr);
        let not_before = self.resumed_at.max(Some(need.not_before));
        let confirmed = voter.confirmed.filter(|at| Some(*at) >= not_before);
        let awaited = voter.unconfirmed.map(|at| at + need.timing.retry_interval);
        confirmed.map(|at| at + interval).max(awaited)
    }

    fn ping<I>(&mut self, now: Instant, need: &Need<'_, I>, send: SendPing<'_, I>) {
        let Need {
            electorate, timing, ..
        } = *need;

        // Responses that are nearly due are renewed too, so that the pings stay in few rounds.
        let interval = timing.renewal_interval * 2 / 3;
        let mut covered = BTreeSet::new();
        let mut others = Vec::new();
        for (addr, id) in &electorate.active {
            if self.is_covered_until(addr, need, interval) > Some(now) {
                covered.insert(*addr);
            } else {
                others.push((*addr, id, self.voter(addr)));
            }
        }

        // Silent voters come last. The tie breaker saves a ping, and each member starts behind its
        // own address, which spreads the responses evenly.
        others.sort_by_key(|(addr, _, voter)| {
            let is_ordinary = electorate.tie_breaker != Some(*addr);
            (voter.unconfirmed, is_ordinary, *addr < need.me)
        });

        // Two replace each silent voter, or a cut of nearly half would take too many rounds.
        let is_silent = |voter: &Voter| voter.in_flight > 0 && voter.unconfirmed.is_some();
        let silent = others.iter().filter(|it| is_silent(&it.2)).count();
        for (addr, id, voter) in others {
            let spare = voter.unconfirmed.map_or(silent, |_| 0);
            if covered.len() >= electorate.needed(|it| covered.contains(it)) + spare {
                break;
            }

            // A further ping adds attempts. Without a lease, the cause may be a full uplink.
            let is_late = |at| at + timing.retry_interval * 3 / 2 <= now;
            let may_repeat = need.has_lease && voter.unconfirmed.is_none_or(is_late);
            let in_flight_max = if may_repeat { IN_FLIGHT_MAX } else { 1 };
            if voter.in_flight < in_flight_max
                && let Some(query_id) = send(id, timing.lease.min(QUERY_TIME_MAX))
            {
                let voter = self.voters.entry(addr).or_default();
                voter.unconfirmed = Some(now);
                voter.in_flight += 1;
                self.pings.insert(query_id, (addr, now));
                covered.insert(addr);
            }
        }
    }

    fn voter(&self, addr: &MemberKey) -> Voter {
        self.voters.get(addr).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use foca_core::Config;

    use super::*;
    use crate::NodeId;
    use crate::coordination::election::quorum::Quorum;

    const DECLINED: Option<&QueryError> = Some(&QueryError::Unanswered);

    fn id(host: u8) -> NodeId {
        NodeId::new(([10, 0, 0, host], 7946).into(), 1)
    }

    fn at(millis: u64) -> Instant {
        Instant::from_micros(100_000_000 + millis * 1_000)
    }

    /// Host 0 of seven. The query ID of a ping is its host.
    struct Member(Renewals, Electorate<NodeId>);

    impl Member {
        fn new() -> Self {
            let ids = Vec::from_iter((0..7).map(id));
            let voters = ids.iter().map(|id| (id, true));
            Self(
                Renewals::default(),
                Electorate::new(Quorum::Majority, voters),
            )
        }

        fn pings(&mut self, now: Instant) -> Vec<u32> {
            let mut timing = Timing::default();
            timing.update(&Config::lan(), 7);
            let need = Need {
                electorate: &self.1,
                me: MemberKey::new(&id(0)),
                timing,
                not_before: Instant::ZERO,
                has_lease: false,
            };
            let mut hosts = Vec::new();
            self.0.renew(now, &need, &mut |peer, _| {
                hosts.extend((0..7).filter(|host| id(*host as u8) == *peer));
                hosts.last().copied()
            });
            hosts
        }

        fn confirmed(&self, now: Instant) -> Option<Instant> {
            self.0.confirmed(now, &self.1, MemberKey::new(&id(0)))
        }
    }

    /// Rule: SHARD-5
    #[test]
    fn lease_counts_from_the_oldest_request_that_a_quorum_needs() {
        let mut member = Member::new();
        let rtt = Duration::from_millis(400);
        member.0.on_probe_ack(at(500), MemberKey::new(&id(5)), rtt);
        assert_eq!(member.pings(at(600)), [1, 2]);

        member.0.on_response(1, DECLINED);
        member.0.on_response(2, Some(&QueryError::NoAnswer));
        assert_eq!(member.confirmed(at(700)), None);
        member
            .0
            .on_probe_ack(at(1_200), MemberKey::new(&id(6)), rtt);
        assert_eq!(member.confirmed(at(1_200)), Some(at(100)));

        member.0.on_suspension(at(1_300));
        assert_eq!(member.confirmed(at(1_300)), None);
    }

    /// Rule: SHARD-5
    #[test]
    fn two_voters_replace_a_silent_one() {
        let mut member = Member::new();
        assert_eq!(member.pings(at(0)), [1, 2, 3]);
        member.0.on_response(1, DECLINED);
        member.0.on_response(2, DECLINED);
        assert_eq!(member.pings(at(999)), [0; 0]);

        // The responses of 1 and 2 are nearly due, and so are renewed in the same round.
        assert_eq!(member.pings(at(1_000)), [1, 2, 4, 5]);
    }
}
