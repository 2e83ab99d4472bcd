//! Request handlers, one module per route.

pub(crate) mod dashboard;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod info;
pub(crate) mod members;
pub(crate) mod metrics;
pub(crate) mod targets;
