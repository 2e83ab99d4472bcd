//! The *voters* of an election by majority: its candidates, and the failed ones that still count.
//!
//! A failed candidate may only be cut off. If it stopped counting at once, each side of a partition
//! would soon be its own majority. If it never did, a service that shrinks would lose its leader.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Instant;

use crate::coordination::election::Context;
use crate::coordination::election::electorate::Electorate;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::quorum::Quorum;
use crate::join::readiness::list_first;
use crate::view::departed::GONE_MAX;
use crate::{Address as _, Addressable, MemberView};

/// Probe periods for which a voter is new, and for which a failed one counts against a majority. By
/// then a minority has pinged all its peers, and knows that it is one.
const SETTLING_PERIODS: u32 = 30;

/// How long a failed voter counts against a minority once no seed lists it. A name is no proof that
/// it is gone: some list only the hosts on this side of a partition, or only a part of all.
const UNLISTED_VOTER_WAIT: Duration = Duration::from_secs(300);

/// Follows each remedy that ends a wait without the members that it is for.
pub(crate) const CUT_OFF_CAUTION: &str =
    "If they are just cut off, do not do this: it gives both sides a leader";

struct Voter<I> {
    member: MemberView<I>,
    known_since: Instant,
    failed_at: Option<Instant>,
    /// Since when no seed has listed it, counting from its failure.
    unlisted_since: Option<Instant>,
}

pub(crate) struct Voters<I> {
    all: BTreeMap<MemberKey, Voter<I>>,
    /// When a failed voter may next stop counting.
    check_at: Option<Instant>,
    /// Whether the active voters are too few, even if all of them respond.
    are_too_few: bool,
}

impl<I: Addressable> Voters<I> {
    pub(crate) const fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            check_at: None,
            are_too_few: false,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) const fn are_too_few(&self) -> bool {
        self.are_too_few
    }

    pub(crate) fn failed(&self) -> impl Iterator<Item = &MemberView<I>> {
        let failed = self.all.values().filter(|voter| voter.failed_at.is_some());
        failed.map(|voter| &voter.member)
    }

    pub(crate) fn electorate(&self) -> Electorate<I> {
        electorate_of(self.all.values())
    }

    /// Returns whether the active voters are a majority without the `unreachable` ones.
    fn reaches_majority(&self, unreachable: &BTreeSet<MemberKey>) -> bool {
        self.is_met_without(unreachable, |_| false)
    }

    /// Replaces the active voters with the candidates of a read. Returns whether they differ.
    ///
    /// Failed voters stay as they are, because the read may have begun before their failure.
    pub(crate) fn on_read(&mut self, now: Instant, candidates: Vec<MemberView<I>>) -> bool {
        let addrs: BTreeSet<_> = candidates.iter().map(|it| MemberKey::new(&it.id)).collect();
        let before = self.all.len();
        self.all
            .retain(|addr, voter| voter.failed_at.is_some() || addrs.contains(addr));
        let mut has_changed = self.all.len() < before;

        for member in candidates {
            let addr = MemberKey::new(&member.id);
            let known = self.all.get(&addr);
            if known.is_some_and(|voter| voter.failed_at.is_some()) {
                continue;
            }
            has_changed |= known.is_none_or(|voter| voter.member.id != member.id);
            let voter = Voter {
                known_since: known.map_or(now, |voter| voter.known_since),
                member,
                failed_at: None,
                unlisted_since: None,
            };
            self.all.insert(addr, voter);
        }
        has_changed
    }

    /// Handles a failure. Returns `false` if it is ignored, because [`GONE_MAX`] others count.
    pub(crate) fn on_down(&mut self, now: Instant, addr: MemberKey) -> bool {
        let has_room = self.all.len() <= GONE_MAX || self.failed().count() < GONE_MAX;
        if let Some(voter) = self.all.get_mut(&addr)
            && voter.failed_at.is_none()
        {
            voter.failed_at = has_room.then_some(now);
            voter.unlisted_since = None;
            return has_room;
        }
        true
    }

    /// Handles an active peer, which ends a failure once a read can tell whether it is a candidate.
    ///
    /// Gossip can revive a peer that this node still cannot reach. Its metadata is then missing, so
    /// the filter would reject it, and a minority would be left with only its own voters.
    pub(crate) fn on_active(&mut self, member: &MemberView<I>, has_record: bool) {
        if let Some(voter) = self.all.get_mut(&MemberKey::new(&member.id)) {
            let is_replaced = member.id != voter.member.id && member.value().is_some();
            if has_record || is_replaced || voter.member.value().is_none() {
                voter.failed_at = None;
            }
        }
    }

    pub(crate) fn remove(&mut self, addr: MemberKey) {
        self.all.remove(&addr);
    }

    /// Removes the failed voters that `is_meant` accepts. Returns whether there were any.
    pub(crate) fn forget(&mut self, is_meant: impl Fn(&MemberView<I>) -> bool) -> bool {
        let before = self.all.len();
        self.all
            .retain(|_, voter| voter.failed_at.is_none() || !is_meant(&voter.member));
        self.all.len() < before
    }

    /// Removes the failed voters that had left, or whose time is over. Returns whether there were
    /// any. Call this after every change, and at [`poll_timeout`](Self::poll_timeout).
    pub(crate) fn expire(
        &mut self,
        context: &Context<'_, I>,
        unreachable: &BTreeSet<MemberKey>,
    ) -> bool {
        let voters = self.len();
        self.forget(|member| context.members.has_left(&member.id));
        for voter in self.all.values_mut() {
            let is_unlisted =
                voter.failed_at.is_some() && !context.members.is_seed(voter.member.id.addr());
            let since = voter.unlisted_since.unwrap_or(context.now);
            voter.unlisted_since = is_unlisted.then_some(since);
        }

        // Removing one can turn a minority into a majority, which waits less for the others.
        let expires_at = loop {
            let is_majority = self.reaches_majority(unreachable);
            let wait = self.unlisted_wait();
            let deadline = |voter: &Voter<I>| {
                if is_majority {
                    voter.counts_against_majority_until(context)
                } else {
                    Some(voter.unlisted_since? + wait)
                }
            };
            let before = self.len();
            self.all
                .retain(|_, voter| deadline(voter).is_none_or(|at| context.now < at));
            if self.len() == before {
                break self.all.values().filter_map(deadline).min();
            }
        };

        // No event reports a change of the seeds, or that a failed member had left.
        let polls_at = self
            .failed()
            .next()
            .map(|_| context.now + context.probe_period);
        self.check_at = expires_at.into_iter().chain(polls_at).min();
        self.are_too_few = self.len() > 2 && !self.electorate().is_quorum(|_| true);
        self.len() < voters
    }

    /// Returns how long an unlisted voter counts against a minority. Within one machine it cannot
    /// be cut off. That must hold for all voters, or each machine would count differently.
    fn unlisted_wait(&self) -> Duration {
        let first = self.all.keys().next();
        if first.is_some_and(|first| self.all.keys().all(|addr| addr.shares_ip(*first))) {
            Duration::ZERO
        } else {
            UNLISTED_VOTER_WAIT
        }
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.check_at
    }

    /// Describes whom a member without a majority waits for, and what would end the wait.
    pub(crate) fn describe_wait(
        &self,
        context: &Context<'_, I>,
        unreachable: &BTreeSet<MemberKey>,
    ) -> Option<String> {
        if self.reaches_majority(unreachable) || self.all.is_empty() {
            return None;
        }

        let missing = self
            .all
            .iter()
            .filter(|(addr, voter)| voter.failed_at.is_some() || unreachable.contains(addr));
        let names: Vec<_> = missing.map(|(_, voter)| describe(&voter.member)).collect();
        Some(format!(
            "this member reaches {} of {} candidates and needs {}, so it waits for {}. Restart or \
             reconnect them{}",
            self.len() - names.len(),
            self.len(),
            self.electorate().needed(|addr| !unreachable.contains(addr)),
            list_first(&names),
            self.describe_other_ends(context, unreachable),
        ))
    }

    /// Describes how a wait ends if no further candidate responds (MAJ-7).
    fn describe_other_ends(
        &self,
        context: &Context<'_, I>,
        unreachable: &BTreeSet<MemberKey>,
    ) -> String {
        if !self.is_met_without(unreachable, |voter| voter.failed_at.is_some()) {
            return String::new();
        }

        // Voters expire in the order in which they were unlisted, and the first few may be enough.
        let mut starts = Vec::from_iter(self.all.values().filter_map(|it| it.unlisted_since));
        starts.sort_unstable();
        let too_early = starts.partition_point(|start| {
            let has_expired = |it: &Voter<I>| it.unlisted_since.is_some_and(|at| at <= *start);
            !self.is_met_without(unreachable, has_expired)
        });
        let end = match starts.get(too_early) {
            Some(start) => {
                let left = (*start + self.unlisted_wait()).duration_since(context.now);
                format!("ends by itself in {} s", left.as_secs_f64().ceil())
            }
            None => "has no time limit while the seeds list them".to_owned(),
        };

        format!(
            ". If they are gone, replace them, or {}. {CUT_OFF_CAUTION}. The wait {end}",
            self.describe_remedy()
        )
    }

    /// Names the command that forgets the failed voters. It has addresses, because an agent may not
    /// know a name, or only its latest address. The dashboard finds it by its backticks.
    fn describe_remedy(&self) -> String {
        let mut command = "foca-agent forget".to_owned();
        for member in self.failed() {
            command += &match member.id.addr().to_socket_addr() {
                Some(addr @ SocketAddr::V4(_)) => format!(" {addr}"),
                // A shell would take the brackets for a pattern.
                Some(addr) => format!(" '{addr}'"),
                None => return "call `Handle::forget`".to_owned(),
            };
        }
        format!("run `{command}` on an agent of this cluster, or start one for that")
    }

    fn is_met_without(
        &self,
        unreachable: &BTreeSet<MemberKey>,
        is_gone: impl Fn(&Voter<I>) -> bool,
    ) -> bool {
        let rest = self.all.values().filter(|voter| !is_gone(voter));
        electorate_of(rest).is_quorum(|addr| !unreachable.contains(addr))
    }
}

fn electorate_of<'a, I: Addressable + 'a>(
    voters: impl Iterator<Item = &'a Voter<I>>,
) -> Electorate<I> {
    let voters = voters.map(|it| (&it.member.id, it.failed_at.is_none()));
    Electorate::new(Quorum::Majority, voters)
}

/// Returns the address and the name, so that an operator can tell whom a command forgets.
pub(super) fn describe(voter: &MemberView<impl Addressable>) -> String {
    let addr = voter.id.endpoint();
    match voter.name() {
        "" => addr.to_string(),
        _ => format!("{addr} ({})", voter.short_name()),
    }
}

impl<I: Addressable> Voter<I> {
    /// Returns when this voter stops counting against a majority, if it has failed.
    fn counts_against_majority_until(&self, context: &Context<'_, I>) -> Option<Instant> {
        let failed_at = self.failed_at?;
        let settling_time = context.probe_period.saturating_mul(SETTLING_PERIODS);
        // Otherwise a crash loop with changing addresses would outvote the healthy candidates.
        if failed_at < self.known_since + settling_time {
            Some(failed_at)
        } else {
            Some(failed_at + settling_time)
        }
    }
}
