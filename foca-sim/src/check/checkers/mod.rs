//! Checkers for the protocol invariants that must hold at all times. `convergence.rs` covers the
//! invariants that must hold eventually.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each rule only concerns a few kinds of trace event"
)]

mod bounds;
mod event_order;
mod graceful_leave;
mod incarnation;
mod resurrection;

pub use event_order::EventAccount;

use super::checker::Checker;
use super::plan::Plan;

/// Creates one checker per rule.
pub(crate) fn all(plan: &Plan) -> Vec<Box<dyn Checker>> {
    vec![
        Box::new(resurrection::Resurrection::new(plan)),
        Box::new(incarnation::Incarnation::default()),
        Box::new(event_order::Alternation::default()),
        Box::new(bounds::Bounds::new(plan)),
        Box::new(graceful_leave::GracefulLeave::new(plan)),
    ]
}
