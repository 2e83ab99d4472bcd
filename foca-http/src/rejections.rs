//! Counts what was refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Why something was refused.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Why {
    /// Too many connections: the oldest one was closed.
    Connections,
    /// Too many streams.
    Streams,
    /// The head of a request was too long.
    HeadBytes,
    /// It came too late.
    HeadTime,
    /// The body of a request was too long.
    BodyBytes,
    /// It came too late.
    BodyTime,
    /// Nobody took an answer, or too slowly.
    Unread,
    /// The request named an unknown host.
    Host,
    /// The system refused to accept a connection, for example because the process has too many open files.
    Accept,
}

impl Why {
    /// All reasons, in the order of the counters.
    pub const ALL: [Self; 9] = [
        Self::Connections,
        Self::Streams,
        Self::HeadBytes,
        Self::HeadTime,
        Self::BodyBytes,
        Self::BodyTime,
        Self::Unread,
        Self::Host,
        Self::Accept,
    ];

    /// The label in metrics.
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
        }
    }
}

/// How much was refused, by reason, since the start. Clones count together.
#[derive(Clone, Debug, Default)]
pub struct Refused(Arc<[AtomicU64; Why::ALL.len()]>);

impl Refused {
    /// How often this reason occurred.
    #[must_use]
    pub fn of(&self, why: Why) -> u64 {
        self.0[why as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn count(&self, why: Why) {
        self.0[why as usize].fetch_add(1, Ordering::Relaxed);
    }
}
