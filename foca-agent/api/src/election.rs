//! The election, as the client and `standby` see it.

use std::time::Duration;

use foca_runtime_tokio::text::sanitize;
use serde::{Deserialize, Serialize};

use crate::member_ref::MemberRef;

/// The tag that makes a member a candidate.
pub const TAG: &str = "election";

/// Name of the built-in query that asks an agent whether it leads.
pub const LEADING: &str = "_leading";

/// The field `election` of `/v1/info`.
#[derive(Deserialize, Serialize)]
pub struct ElectionStatus {
    /// The value of `--election`.
    pub name: String,
    /// The number of candidates that a leader needs now.
    pub quorum: usize,
    /// Whom this agent waits for, if it lacks a majority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,
    /// The leader, if this agent sees one.
    pub leader: Option<MemberRef>,
    /// Whether this agent is the leader.
    pub leading: bool,
}

impl ElectionStatus {
    /// Returns whom the agent waits for as the end of a line, or nothing.
    pub fn describe_wait(&self) -> String {
        let wait = self.waiting_for.as_deref();
        wait.map_or_else(String::new, |wait| format!("; {}", sanitize(wait)))
    }
}

/// The route at which `standby` polls its agent. It is not part of the API, because both have the
/// same version.
pub const POLL: &str = "/internal/poll";

/// The route at which `standby` passes its lease on, which is internal like [`POLL`].
pub const PASS_LEASE: &str = "/internal/pass-lease";

/// The response of [`POLL`].
#[derive(Deserialize, Serialize)]
pub struct PollResponse {
    /// The lease that another host has passed to this one, if any.
    pub lease: Option<Duration>,
    /// The election as the agent sees it.
    pub status: ElectionStatus,
}
