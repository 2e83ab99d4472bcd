//! The facts that a datagram established, for callers that decide by them.

use core::time::Duration;

/// What an accepted datagram proved, reported by
/// [`Foca::take_evidence`](crate::Foca::take_evidence).
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct Evidence {
    /// The datagram is too old to check for replay, so anyone may have recorded and sent it.
    pub may_be_replayed: bool,
    /// The sender has not proven that it receives at its address: it was challenged, or is known to
    /// have departed.
    pub is_unverified: bool,
    /// The datagram completed an anti-entropy round with a peer that has the same member list.
    pub has_same_members: bool,
    /// Peers suspected this node, which has refuted that.
    pub was_suspected: bool,
    /// The datagram acked a probe after this time, even if that was too late for the probe. Only
    /// one probe is timed at once.
    pub probe_rtt: Option<Duration>,
}
