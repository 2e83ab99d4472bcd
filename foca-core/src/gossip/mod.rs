//! Custom broadcasts, gossip pacing, rate limits and discovery backoff. The membership update queue
//! is in `membership/update_queue.rs`.

pub(crate) mod broadcasts;
pub(crate) mod discovery;
pub(crate) mod dissemination;
pub(crate) mod leave_recipients;
pub(crate) mod pacer;
