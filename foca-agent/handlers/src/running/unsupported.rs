//! Stands in for the handlers on Windows, whose command line rejects `--handler`.

use std::path::Path;

use foca_agent_os::tasks::Tasks;
use foca_runtime_tokio::metadata::NamedEvent;
use foca_runtime_tokio::{Handle, NodeId, Query};

use crate::spec::Handler;

/// No handlers.
#[derive(Clone, Default)]
pub struct Handlers;

impl Handlers {
    /// Starts nothing.
    pub fn spawn(
        _: &Handle,
        _: &[Handler],
        _: bool,
        _: Option<&Path>,
        _: &mut Tasks,
        _: &mut Tasks,
    ) -> (Self, Inbox) {
        (Self, Inbox)
    }

    /// Returns at once.
    pub async fn finish(&self, _: &mut Tasks) {}

    /// Returns no metrics.
    pub const fn metrics(&self) -> String {
        String::new()
    }
}

/// Drops user events and queries.
pub struct Inbox;

impl Inbox {
    /// Declines the query.
    pub fn on_query(&self, _: Query) {}

    /// Ignores the event.
    pub fn on_event(&self, _: NodeId, _: u32, _: &NamedEvent) {}
}
