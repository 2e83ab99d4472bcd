//! State shared by the services of a running agent.

pub(crate) mod lifecycle_requests;

use std::sync::Arc;

use foca_runtime_tokio::Handle;

use crate::cli::run_args::AgentOptions;
use crate::context::lifecycle_requests::Requests;
use crate::election::Election;
use crate::persist::local_tags::LocalTags;

/// The node, options and tags of a running agent. Clones share them.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) handle: Handle,
    /// The options at startup. A reload does not change them.
    pub(crate) options: Arc<AgentOptions>,
    pub(crate) tags: LocalTags,
    pub(crate) election: Option<Election>,
    pub(crate) requests: Arc<Requests>,
    /// Whether the node has a cluster secret. Only a restart changes this.
    pub(crate) has_secret: bool,
}
