//! Limits and default values.

pub use foca_meta::{
    EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_PENDING_MAX, INCOMING_QUERIES_MAX, OUTGOING_QUERIES_MAX,
    QUERIES_PER_MEMBER_MAX, QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, QUERY_TIME_MAX,
    RESPONSE_BYTES_MAX, VALUE_BYTES_MAX,
};

pub use crate::config::{EVENTS_MAX_DEFAULT, SEED_PERIOD_DEFAULT};
pub use crate::crypto::error::PASSPHRASE_CHARS_MIN;
pub use crate::crypto::secret::SECRET_FILE_BYTES_MAX;
pub use crate::driver::ROUNDS_PER_POLL_MAX;
pub use crate::driver::poll::{
    POLL_TIME_MAX, RECEIVE_ERRORS_MAX, RECEIVE_PAUSE, RECEIVES_PER_ROUND_MAX, SENDS_PER_ROUND_MAX,
};
pub use crate::join::resolver::{ADDRS_PER_NAME_MAX, LOOKUPS_MAX};
pub use crate::join::schedule::SEEDS_PER_ROUND_MAX;
pub use crate::join::seed::PORT_DEFAULT;
pub use crate::log_throttle::LOG_INTERVAL;
pub use crate::node::probe_failures::PROBE_FAILURES_MAX;
pub use crate::rtt::{RTT_ESTIMATES_MAX, RTT_PINGS_MAX};
pub use crate::view::departed::{GONE_BYTES_MAX, GONE_MAX};
