//! The state that the engine keeps for coordination.

use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::coordination::election::stability::Stability;
use crate::coordination::election::stalls::Stalls;
use crate::coordination::election::state::ElectionState;
use crate::coordination::jobs::scheduler::Scheduler;
use crate::coordination::shards::groups::Groups;
use crate::log_throttle::LogThrottle;

/// The state that exists from the start, because an election that the node joins later needs to
/// know how long it has been ready, and whether it has stalled.
pub(crate) struct Coordination<I> {
    pub(crate) scheduler: Scheduler<I>,
    pub(super) stability: Stability,
    pub(super) stalls: Stalls,
    /// The machine's total suspended time when a read of an election last noticed a stall.
    pub(super) suspended_at_read: Duration,
    pub(super) step_down_log: LogThrottle,
    pub(super) record_log: LogThrottle,
    /// Number of election records that were published without their receipts, for lack of room.
    pub(crate) receipts_omitted: u64,
}

impl<I> Coordination<I> {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            scheduler: Scheduler::new(),
            stability: Stability::new(now),
            stalls: Stalls::default(),
            suspended_at_read: Duration::ZERO,
            step_down_log: LogThrottle::default(),
            record_log: LogThrottle::default(),
            receipts_omitted: 0,
        }
    }
}

/// The state that holds members of the view, and so is kept beside it.
pub(crate) struct Elections<I: Addressable> {
    /// Created by the first election.
    pub(super) state: Option<Box<ElectionState<I>>>,
    pub(super) shards: Groups<I>,
}

impl<I: Addressable> Elections<I> {
    pub(crate) fn new() -> Self {
        Self {
            state: None,
            shards: Groups::new(),
        }
    }
}
