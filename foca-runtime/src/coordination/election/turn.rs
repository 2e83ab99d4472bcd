//! The progress of this node in an election.

/// The progress of this node since it last moved to the back of the line or was replaced.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Turn {
    Waiting,
    First,
    Led,
}
