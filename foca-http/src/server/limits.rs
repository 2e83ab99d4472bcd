//! Connection limits and timeouts.

use std::time::Duration;

/// Maximum size of the request line and headers. Larger requests get status 431.
pub const HEAD_BYTES_MAX: usize = 8_192;

/// Connection limits and timeouts of the HTTP server. The defaults are suitable for untrusted
/// clients.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of concurrent connections. Defaults to 64; zero is treated as one.
    ///
    /// At the limit, a new connection evicts the oldest one, preferring those that are not streams.
    pub connections_max: usize,
    /// Maximum number of concurrent [streams](crate::Body::stream). Defaults to 16. Further
    /// requests for a stream get 503 `busy`.
    ///
    /// The limit applies separately to server-sent events and to all other streams, so neither kind
    /// can lock the other out. A stream whose client has closed its sending side is not counted,
    /// and may be evicted.
    pub streams_max: usize,
    /// Maximum size of a request body. Larger requests get 413 `too_long`. Defaults to 0, which
    /// means that bodies are ignored.
    pub body_bytes_max: usize,
    /// Timeout for receiving the request headers, and again for the body. Defaults to 5 s. The
    /// connection is closed when it expires.
    #[doc(alias = "read_timeout")]
    pub request_time_max: Duration,
    /// Timeout for sending a whole response, except for streams. Defaults to 10 min. The connection
    /// is closed when it expires.
    ///
    /// This limits how long a slow client can keep a snapshot of all members' tags in memory.
    #[doc(alias = "response_timeout")]
    pub answer_time_max: Duration,
    /// Write timeout: the connection is closed if the client reads nothing of a response for this
    /// long. Defaults to 60 s.
    #[doc(alias = "write_timeout")]
    pub answer_pause_max: Duration,
    /// Write timeout for streams: the connection is closed if data is pending and the client reads
    /// nothing for this long. Defaults to 30 s.
    pub stream_pause_max: Duration,
}

impl Default for Limits {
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
