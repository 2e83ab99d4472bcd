//! A snapshot of an election's voters, which tells whether some of them make a quorum (MAJ-1).

use std::collections::BTreeMap;

use crate::Addressable;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::quorum::Quorum;

pub(crate) struct Electorate<I> {
    quorum: Quorum,
    /// The active voters, including this node if it is one.
    pub(crate) active: BTreeMap<MemberKey, I>,
    /// The number of voters, including the failed ones that still count.
    pub(crate) voters: usize,
    /// The voter whose half wins a tie, if there can be one and that voter is active.
    pub(crate) tie_breaker: Option<MemberKey>,
}

impl<I: Addressable> Electorate<I> {
    /// Takes the voters, each with whether it is active.
    pub(crate) fn new<'a>(quorum: Quorum, voters: impl Iterator<Item = (&'a I, bool)>) -> Self
    where
        I: 'a,
    {
        let (mut active, mut count, mut youngest) = (BTreeMap::new(), 0_usize, None);
        for (id, is_active) in voters {
            let addr = MemberKey::new(id);
            if is_active {
                active.insert(addr, id.clone());
            }
            count += 1;
            youngest = youngest.max(Some((id.generation(), addr)));
        }

        // A tie goes to the half with the youngest voter, because a deploy ends the older half.
        let can_tie = quorum == Quorum::Majority && count.is_multiple_of(2);
        let youngest = youngest.map(|(_, addr)| addr);
        Self {
            quorum,
            tie_breaker: youngest.filter(|addr| can_tie && active.contains_key(addr)),
            active,
            voters: count,
        }
    }
}

impl<I> Electorate<I> {
    /// Returns the number of voters that a quorum needs, given those that `is_reached` accepts.
    pub(crate) fn needed(&self, is_reached: impl FnOnce(&MemberKey) -> bool) -> usize {
        if self.tie_breaker.as_ref().is_some_and(is_reached) {
            self.voters / 2
        } else {
            self.quorum.size(self.voters)
        }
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
