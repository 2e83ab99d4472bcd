//! The number of candidates that a leader must reach.

use std::fmt;

use crate::Addressable;
use crate::election::member_key::MemberKey;

#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Quorum {
    Fixed(usize),
    /// More than half of the [voters](crate::election::voters).
    Majority,
}

impl Quorum {
    /// Returns the number of voters that makes a quorum, whichever they are. Of two either will do
    /// for a majority, or a pair could not survive a crash.
    pub(crate) const fn size(self, voters: usize) -> usize {
        match self {
            Self::Fixed(quorum) => quorum,
            Self::Majority if voters > 2 => voters / 2 + 1,
            Self::Majority => 1,
        }
    }

    /// Returns the number of voters that a member must reach, if it `wins_tie` or not.
    pub(crate) const fn needed(self, voters: usize, wins_tie: bool) -> usize {
        match self {
            Self::Majority if wins_tie && voters.is_multiple_of(2) => voters / 2,
            Self::Fixed(_) | Self::Majority => self.size(voters),
        }
    }
}

impl fmt::Debug for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(quorum) => quorum.fmt(f),
            Self::Majority => f.write_str("majority"),
        }
    }
}

/// The voters of an election, as one member reaches them (MAJ-1).
#[derive(Default)]
pub(crate) struct Count {
    pub(crate) voters: usize,
    pub(crate) reached: usize,
    /// The generation and address of the voter that started last, and whether it is reached.
    youngest: Option<(u64, MemberKey, bool)>,
}

impl Count {
    /// Counts the voters, each with whether it is reached.
    pub(crate) fn new<'a, I: Addressable + 'a>(
        voters: impl Iterator<Item = (&'a I, bool)>,
    ) -> Self {
        let mut count = Self::default();
        for (id, is_reached) in voters {
            let voter = (id.generation(), MemberKey::new(id), is_reached);
            count.voters += 1;
            count.reached += usize::from(is_reached);
            count.youngest = count.youngest.max(Some(voter));
        }
        count
    }

    /// Returns the number of voters that this member must reach.
    ///
    /// A tie goes to the half with the youngest voter, because a deploy ends the older half.
    pub(crate) fn needed(&self, quorum: Quorum) -> usize {
        let has_youngest = self.youngest.is_some_and(|(.., is_reached)| is_reached);
        quorum.needed(self.voters, has_youngest)
    }

    /// Returns the voter whose half wins a tie, if there can be one.
    pub(crate) fn tie_breaker(&self) -> Option<MemberKey> {
        let youngest = self.youngest.map(|(_, addr, _)| addr);
        youngest.filter(|_| self.voters.is_multiple_of(2))
    }

    pub(crate) fn meets(&self, quorum: Quorum) -> bool {
        self.reached >= self.needed(quorum)
    }
}
