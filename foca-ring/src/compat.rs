//! Deprecated names from earlier releases.

use crate::node::RingNode;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `RingNode`")]
pub type Place = RingNode;
