//! Error types.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

foca_core::errors! {
    /// An error from setting the local node's metadata.
    MetaError {
        /// The value exceeds [`VALUE_BYTES_MAX`](crate::VALUE_BYTES_MAX).
        TooLong => "metadata is limited to 65,535 bytes",
        /// `postcard` cannot serialize the value's type.
        Encoding => "postcard cannot encode metadata of this type",
        /// The node uses `Wire::Foca2`, which cannot carry metadata.
        NeedsNative => "metadata requires Wire::Native",
        /// The node has stopped.
        Stopped => "node has stopped",
    }
    /// An error from sending a user event.
    EventError {
        /// The event exceeds [`EVENT_BYTES_MAX`](crate::EVENT_BYTES_MAX) or does not fit into a
        /// datagram.
        TooLong => "an event's name and payload are limited to 1,011 bytes together (a typed event \
            to 1,024), and must fit into one datagram",
        /// The node has just accepted [`EVENTS_PENDING_MAX`](crate::EVENTS_PENDING_MAX) events, or
        /// too many are waiting for its share of a busy cluster.
        TooMany => "too many pending events (limit 64, or less in a busy cluster); retry later",
        /// The node is leaving, has left, or was permanently declared down.
        Stopped => "node has left the cluster or stopped",
        /// `postcard` cannot serialize the event's type.
        Encoding => "postcard cannot encode events of this type",
        /// The node uses `Wire::Foca2`, which cannot carry events.
        NeedsNative => "events require Wire::Native",
    }
}

/// An error from sending a query or responding to one.
///
/// Only `TooLong`, `TooMany` and `NeedsNative` guarantee that the query was not sent. After any
/// other error, repeat a query only if handling it twice is safe.
#[derive(Clone, Eq, PartialEq)]
#[non_exhaustive]
pub enum QueryError {
    /// The query or response exceeds 1,024 bytes or does not fit into a datagram, or the name
    /// exceeds 64 bytes.
    TooLong,
    /// The node already has [`OUTGOING_QUERIES_MAX`](crate::OUTGOING_QUERIES_MAX) queries
    /// outstanding, or nearly as many and the peer is busy.
    TooMany,
    /// The peer is not active, or it failed, left or restarted before it responded. In the latter
    /// cases it may have handled the query.
    Down,
    /// The peer does not support queries: it runs without metadata, events and queries.
    #[doc(alias = "Unsupported")]
    TakesNoPart,
    /// The query timed out. The peer may or may not have handled it, or may still be doing so.
    #[doc(alias = "Timeout")]
    NoAnswer,
    /// The query timed out while the peer was refusing it, or an earlier one, because of overload.
    /// It may still have been handled, because a delayed copy can arrive after the refusal.
    Busy,
    /// The peer declined the query: it has no handler for this name, or its handler dropped the
    /// query without responding, as a cancelled task does.
    #[doc(alias = "NoHandler")]
    Unanswered,
    /// The remote handler failed or panicked, possibly after doing some or all of its work.
    Failed {
        /// The handler's nonzero status, such as a process exit code.
        code: u8,
        /// The handler's error output.
        text: Vec<u8>,
    },
    /// The local node has left, has stopped, or was permanently declared down. If the query was
    /// already pending, the peer may still handle it.
    Stopped,
    /// The node uses `Wire::Foca2`, which cannot carry queries.
    NeedsNative,
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLong => {
                "queries and responses are limited to 1,024 bytes and one datagram, names to 64"
            }
            Self::TooMany => "too many outstanding queries (limit 16,384); retry later",
            Self::Down => "member is not active, or departed before it responded",
            Self::TakesNoPart => "member does not support queries",
            Self::NoAnswer => "query timed out; it may have been handled",
            Self::Busy => "member is busy with other queries; this one may have been handled",
            Self::Unanswered => "member has no handler for this query, or the handler dropped it",
            Self::Failed { code, text } => {
                let text = String::from_utf8_lossy(text);
                // A peer chose the text, so control and bidirectional characters are escaped.
                let text = text.trim_end().escape_debug();
                return write!(f, "query handler failed with code {code}: {text}");
            }
            Self::Stopped => "node has left the cluster or stopped; the query may have been sent",
            Self::NeedsNative => "queries require Wire::Native",
        })
    }
}

/// Matches `Display`, so that the error is readable when `main` returns it.
impl fmt::Debug for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// An error indicating that a leaving node's events or metadata may not have reached every member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct FlushError {
    /// The number of this node's user events that were to be delivered before the leave.
    pub events: usize,
    /// Whether this node's metadata was also to be delivered before the leave.
    pub metadata: bool,
    /// The number of active peers that did not acknowledge all of the events and metadata. Zero if
    /// no peer was reachable.
    pub peers: usize,
}

impl fmt::Display for FlushError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("could not flush ")?;
        match (self.events, self.metadata) {
            (0, _) => f.write_str("metadata")?,
            (events, false) => write!(f, "{events} event(s)")?,
            (events, true) => write!(f, "{events} event(s) and metadata")?,
        }
        match self.peers {
            0 => f.write_str(": no peer is reachable"),
            peers => write!(f, ": no acknowledgement from {peers} peer(s)"),
        }
    }
}

impl core::error::Error for FlushError {}
impl core::error::Error for QueryError {}
