//! Requests and responses, as reported to a transport that checks its connections.
//!
//! The transport cannot recognize them itself, because it cannot read sealed datagrams. Reporting
//! only failed probes would miss a single broken connection, because the indirect probe still
//! succeeds.

use core::time::Duration;

/// A step in the exchange of a request and its response with one peer, reported by
/// [`Foca::take_round_trip`](crate::Foca::take_round_trip).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RoundTrip {
    /// A probe or a join request was sent to the peer.
    Started {
        /// How long a healthy peer may take to respond.
        timeout: Duration,
    },
    /// The peer responded to a probe or a join request, so it receives this node's datagrams.
    Completed,
}
