//! Startup, reload and shutdown of an agent, and its listeners and background tasks.

pub(crate) mod background_tasks;
pub(crate) mod bind;
pub(crate) mod event_log;
pub(crate) mod http;
mod http_extension;
pub(crate) mod lifecycle;
pub(crate) mod listeners;
pub(crate) mod node;
pub(crate) mod reload;
pub(crate) mod startup;
pub(crate) mod systemd;
