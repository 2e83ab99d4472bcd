//! Nodes of the released version.

#[cfg_attr(feature = "metadata", path = "config.rs")]
#[cfg_attr(not(feature = "metadata"), path = "plain_config.rs")]
mod config;
#[path = "identity.rs"]
mod identity;
#[path = "member.rs"]
mod member;
#[cfg_attr(feature = "metadata", path = "metadata.rs")]
#[cfg_attr(not(feature = "metadata"), path = "no_metadata.rs")]
mod metadata;
#[allow(deprecated, reason = "earlier releases have only the old names")]
#[cfg_attr(feature = "queries", path = "queries.rs")]
#[cfg_attr(not(feature = "queries"), path = "no_queries.rs")]
mod queries;

use released_runtime as runtime;

pub(crate) use member::Host;
