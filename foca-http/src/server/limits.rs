//! How much a server does for others.

use std::time::Duration;

/// Most bytes in the head of a request. A longer one gets 431.
pub const HEAD_BYTES_MAX: usize = 8_192;

/// How much a server does for others. The default suits an address that strangers may reach.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Bounds {
    /// Connections at a time: 64, and at least one. For another one, the oldest that is no stream is closed.
    pub connections_max: usize,
    /// Of these, [streams](crate::Body::stream): 16. Another one gets 503 `busy`.
    ///
    /// Server-sent events and other streams are counted separately, so neither can lock the other
    /// out. A stream whose client has half-closed is not counted, and may be closed to make room.
    pub streams_max: usize,
    /// Bytes in the body of a request: 0, which means that bodies are not read. A longer one gets 413 `too_long`.
    pub body_bytes_max: usize,
    /// Time for the head of a request, and again for its body: 5 s. Then the connection is closed.
    pub request_time_max: Duration,
    /// Time for a whole answer that is no stream: 10 min. Then the connection is closed. A list of members keeps their tags
    /// of that time in memory until it is read.
    pub answer_time_max: Duration,
    /// Time in which nobody takes a byte of an answer: 60 s. Then the connection is closed.
    pub answer_pause_max: Duration,
    /// The same for a stream that has something to say: 30 s.
    pub stream_pause_max: Duration,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            connections_max: 64,
            streams_max: 16,
            body_bytes_max: 0,
            request_time_max: Duration::from_secs(5),
            answer_time_max: Duration::from_secs(600),
            answer_pause_max: Duration::from_secs(60),
            stream_pause_max: Duration::from_secs(30),
        }
    }
}
