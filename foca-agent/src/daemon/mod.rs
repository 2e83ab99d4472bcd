//! The parts of a running agent.

pub(crate) mod address;
pub(crate) mod background_tasks;
pub(crate) mod bind;
pub(crate) mod context;
pub(crate) mod event_log;
pub(crate) mod forget;
#[cfg(all(test, unix))]
mod golden;
pub(crate) mod http;
mod http_extension;
pub(crate) mod internal_queries;
pub(crate) mod lifecycle;
pub(crate) mod lifecycle_requests;
pub(crate) mod listeners;
pub(crate) mod node;
pub(crate) mod reload;
pub(crate) mod signals;
pub(crate) mod startup;
pub(crate) mod status;
pub(crate) mod systemd;
pub(crate) mod tasks;
