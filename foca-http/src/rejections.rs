//! Counters of rejected requests and connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The reason why the HTTP server rejected a request or closed a connection.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum RejectReason {
    /// The connection limit was reached, so the oldest connection was closed.
    Connections,
    /// The limit on concurrent streams was reached.
    Streams,
    /// The request line and headers exceeded the size limit.
    HeadBytes,
    /// The request line and headers did not arrive in time.
    HeadTime,
    /// The request body exceeded the size limit.
    BodyBytes,
    /// The request body did not arrive in time.
    BodyTime,
    /// The client read the response too slowly, or not at all.
    Unread,
    /// The `Host` header named a host that is not allowed.
    Host,
    /// Accepting a connection failed, for example because the process has too many open files.
    Accept,
    /// A client that is not local asked for members, tags or events.
    NotLocal,
}

impl RejectReason {
    /// All reasons, in declaration order.
    pub const ALL: [Self; 10] = [
        Self::Connections,
        Self::Streams,
        Self::HeadBytes,
        Self::HeadTime,
        Self::BodyBytes,
        Self::BodyTime,
        Self::Unread,
        Self::Host,
        Self::Accept,
        Self::NotLocal,
    ];

    /// Returns the value of the `reason` label in `foca_http_refused_total`.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Streams => "streams",
            Self::HeadBytes => "head_bytes",
            Self::HeadTime => "head_time",
            Self::BodyBytes => "body_bytes",
            Self::BodyTime => "body_time",
            Self::Unread => "unread",
            Self::Host => "host",
            Self::Accept => "accept",
            Self::NotLocal => "not_local",
        }
    }
}

/// Cumulative counts of rejected requests and connections, by reason. Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct Rejections(Arc<[AtomicU64; RejectReason::ALL.len()]>);

impl Rejections {
    /// Returns the number of rejections for `reason`.
    #[must_use]
    pub fn count(&self, reason: RejectReason) -> u64 {
        self.0[reason as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn increment(&self, reason: RejectReason) {
        self.0[reason as usize].fetch_add(1, Ordering::Relaxed);
    }
}
