//! Rows of the demo's member table.

/// The state of a member's simulated process.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ProcessState {
    Running,
    Killed,
    Left,
}

/// The state in which one member lists another.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum PeerState {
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
    /// The member's `zone` tag as the first running member knows it, or `None` until the tag has
    /// arrived there.
    pub(crate) zone: Option<char>,
    pub(crate) process: ProcessState,
    /// Number of members that this member lists as active, including itself.
    pub(crate) active: usize,
    /// Datagrams sent per second, or `None` before the first measurement.
    pub(crate) sent_per_s: Option<f64>,
    pub(crate) received_per_s: Option<f64>,
    /// This member's view of the cluster: the state of each member, by index.
    pub(crate) peer_states: Vec<PeerState>,
}
