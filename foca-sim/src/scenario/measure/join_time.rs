//! Measures how long the process that started last and the others take to know each other.

/// The times of the process that started last. Only running members count, in any generation.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Newcomer {
    /// Seconds from its start until it listed all others. `None` if that never happened.
    pub knows_all_seconds: Option<f64>,
    /// Seconds from its start until all others listed it.
    pub known_by_all_seconds: Option<f64>,
}
