//! The results of queries.

/// Counts of completed queries.
#[derive(Debug, Default, Eq, PartialEq)]
pub(crate) struct Outcomes {
    pub(crate) answered: usize,
    /// Queries that failed the way they do with a peer that lacks them.
    pub(crate) unsupported: usize,
}
