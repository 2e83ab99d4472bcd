//! The number of candidates that a leader must reach.

use std::fmt;

#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Quorum {
    Fixed(usize),
    /// More than half of the [voters](crate::coordination::election::voters).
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
}

impl fmt::Debug for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(quorum) => quorum.fmt(f),
            Self::Majority => f.write_str("majority"),
        }
    }
}
