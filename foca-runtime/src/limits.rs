//! The limits that an application can reach.

pub use foca_meta::{
    EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_PENDING_MAX, INCOMING_QUERIES_MAX, OUTGOING_QUERIES_MAX,
    QUERIES_PER_MEMBER_MAX, QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, QUERY_TIME_MAX,
    RESPONSE_BYTES_MAX, VALUE_BYTES_MAX,
};

pub use crate::coordination::election::claim::SHARDS_MAX;
pub use crate::coordination::election::record::JOB_RECEIPTS_MAX;
pub use crate::coordination::shards::timing::SHARD_RELEASE_TIMEOUT;
pub use crate::driver::poll::{POLL_TIME_MAX, RECEIVES_PER_ROUND_MAX};
pub use crate::join::resolver::{ADDRS_PER_NAME_MAX, LOOKUPS_MAX};
pub use crate::join::schedule::SEEDS_PER_ROUND_MAX;
pub use crate::log_throttle::LOG_INTERVAL;
pub use crate::view::departed::GONE_MAX;
