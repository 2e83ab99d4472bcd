//! Immutable snapshots of the membership, and subscriptions to their changes.

pub(crate) mod departed;
pub(crate) mod departure_log;
pub(crate) mod expected;
pub(crate) mod json;
pub(crate) mod member;
mod names;
pub(crate) mod pending_metadata;
pub(crate) mod publisher;
pub(crate) mod ring;
pub(crate) mod ring_cache;
pub(crate) mod ring_state;
pub(crate) mod ring_tags;
pub(crate) mod roster;
pub(crate) mod snapshot;
pub(crate) mod subscription;
pub(crate) mod treap;
