//! Leader election by seniority, with fencing tokens.
//!
//! Every member has a *rank*, which starts as its generation. The candidate with the lowest rank leads. A member that
//! uses elections is a *participant*: it publishes a [`Record`](record::Record) in its metadata, so that it can change
//! its rank and its token without changing its identity.
//!
//! The work is split in two because the application's candidate filter must not run under the lock of the node. The
//! driver maintains everything that does not depend on the filter ([`electorate`]), and callers apply their filter to a
//! snapshot of it ([`standings`]).

use std::time::Duration;

pub(crate) mod down_peers;
pub(crate) mod isolation;
pub(crate) mod ranking;
pub(crate) mod reachability;
pub(crate) mod record;
pub(crate) mod stability;
pub(crate) mod state;
pub(crate) mod token;

/// How long a candidate must be first before it leads. Its predecessor needs this time to learn of the change.
const HANDOVER_DELAY: Duration = Duration::from_secs(2);
