//! Dissemination of metadata values and user events, together called items.
//!
//! A node announces new versions to a few random peers (`push`), which request the items that they
//! lack (`pull`). Periodic anti-entropy rounds repair whatever gossip missed.

mod anti_entropy;
mod apply;
pub(crate) mod pacer;
pub(crate) mod pull;
mod push;
mod receive;
mod request;
mod sync_check;
