//! State shared by the services of a running agent.

pub(crate) mod lifecycle_requests;

use std::sync::Arc;

use foca_runtime_tokio::Handle;

use crate::context::lifecycle_requests::Requests;
use crate::election::Election;
use crate::options::run_args::AgentOptions;
use crate::persist::local_tags::LocalTags;

/// The node, options and tags of a running agent. Clones share them.
#[derive(Clone)]
pub struct Context {
    /// The node.
    pub handle: Handle,
    /// The options at startup. A reload does not change them.
    pub options: Arc<AgentOptions>,
    /// The configured tags, and their overrides.
    pub tags: LocalTags,
    /// The election of `--election`.
    pub election: Option<Election>,
    /// The reloads and the leave that the control socket has requested.
    pub requests: Arc<Requests>,
    /// Whether the node has a cluster secret. Only a restart changes this.
    pub has_secret: bool,
}
