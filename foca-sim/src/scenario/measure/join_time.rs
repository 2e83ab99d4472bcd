//! Join latency of the most recently started process.

/// Join latency of the most recently started process. Only running peers are considered, and an
/// entry in a member list counts even if its generation is outdated.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Newcomer {
    /// Seconds from the process's start until it listed all peers. `None` if that never happened.
    pub knows_all_seconds: Option<f64>,
    /// Seconds from the process's start until all peers listed it. `None` if that never happened.
    pub known_by_all_seconds: Option<f64>,
}
