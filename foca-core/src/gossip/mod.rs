//! Custom broadcasts, how often gossip is sent and other members are looked for, and what limits it. The queue of updates
//! is in `membership/update_queue.rs`.

pub(crate) mod broadcasts;
pub(crate) mod discovery;
pub(crate) mod dissemination;
pub(crate) mod leave_notices;
pub(crate) mod pacer;
