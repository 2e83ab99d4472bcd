//! What is shown of one member.

/// How a member's process is doing.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ProcessState {
    Running,
    Killed,
    Left,
}

/// The state in which one member lists another.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Belief {
    Itself,
    Unknown,
    Up,
    Suspect,
    Down,
    Left,
}

/// A member and its view of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) number: usize,
    pub(crate) port: u16,
    /// The tag `zone` that it gave itself, if the observer knows it.
    pub(crate) zone: Option<char>,
    pub(crate) process: ProcessState,
    /// Number of members that it lists as active, itself included.
    pub(crate) active: usize,
    /// Unknown until the first measurement.
    pub(crate) sent_per_s: Option<f64>,
    pub(crate) received_per_s: Option<f64>,
    /// By index of the member that the belief is about.
    pub(crate) beliefs: Vec<Belief>,
}
