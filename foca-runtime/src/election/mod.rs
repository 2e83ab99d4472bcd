//! Leader election by seniority, with fencing tokens.
//!
//! Every member has a *rank*, initially its generation. The candidate with the lowest rank leads. A
//! member that uses elections is a *participant*: it publishes a [`Record`](record::Record) in its
//! metadata, so that it can change its rank and token without changing its identity. A peer can
//! *demote* it, which asks it to take a rank behind all others.
//!
//! The application's candidate filter must not run under the node lock, so the work is split. The
//! driver maintains everything that is independent of the filter ([`state`]), and callers apply
//! their filter to a snapshot ([`ranking`]).

use std::time::Duration;

pub(crate) mod demotions;
pub(crate) mod down_peers;
pub(crate) mod handover;
pub(crate) mod member_key;
pub(crate) mod ranking;
pub(crate) mod reachability;
pub(crate) mod record;
pub(crate) mod stability;
pub(crate) mod state;
pub(crate) mod token;

/// How long a candidate must be first in the line of succession before it becomes leader, so that
/// the previous leader has time to learn of the change.
pub(crate) const HANDOVER_DELAY: Duration = Duration::from_secs(2);
