//! A snapshot of the members that can give this node a quorum, for its ring and its shards.

use std::collections::BTreeMap;

use crate::election::member_key::MemberKey;
use crate::election::quorum::Quorum;

pub(crate) struct Electorate<I> {
    pub(crate) quorum: Quorum,
    /// The active voters, including this node if it is one.
    pub(crate) active: BTreeMap<MemberKey, I>,
    /// The number of voters, including the failed ones that still count.
    pub(crate) voters: usize,
    /// The voter whose half wins a tie (MAJ-1).
    pub(crate) tie_breaker: Option<MemberKey>,
}

impl<I> Electorate<I> {
    /// Returns the number of voters that a quorum needs, given those that `is_reached` accepts.
    pub(crate) fn needed(&self, is_reached: impl FnOnce(&MemberKey) -> bool) -> usize {
        let is_active = |addr: &_| self.active.contains_key(addr);
        let wins_tie = self
            .tie_breaker
            .filter(is_active)
            .as_ref()
            .is_some_and(is_reached);
        self.quorum.needed(self.voters, wins_tie)
    }

    /// Returns whether the active voters that `is_reached` accepts make a quorum.
    pub(crate) fn is_quorum(&self, is_reached: impl Fn(&MemberKey) -> bool) -> bool {
        let reached = self.active.keys().filter(|addr| is_reached(addr)).count();
        reached >= self.needed(is_reached)
    }

    /// Returns the greatest value that a quorum reaches or exceeds.
    pub(crate) fn quorum_value<T: Copy + Ord>(
        &self,
        value_of: impl Fn(&MemberKey) -> Option<T>,
    ) -> Option<T> {
        let mut values = Vec::from_iter(self.active.keys().filter_map(&value_of));
        values.sort_unstable();
        let met = values.partition_point(|it| self.is_quorum(|addr| value_of(addr) >= Some(*it)));
        values[..met].last().copied()
    }
}
