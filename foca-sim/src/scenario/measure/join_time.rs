//! Join latency of the most recently started process.

/// Join latency of the most recently started process. Only running peers count, in any generation.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Newcomer {
    /// Seconds from the process's start until it listed all peers. `None` if that never happened.
    pub knows_all_seconds: Option<f64>,
    /// Seconds from the process's start until all peers listed it. `None` if that never happened.
    pub known_by_all_seconds: Option<f64>,
}
