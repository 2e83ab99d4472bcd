//! JSON responses of the control API, with the fields that the client commands use.

use std::collections::BTreeMap;

use foca_agent_api::election::ElectionStatus;
use foca_agent_api::member_ref::MemberRef;
use foca_agent_api::status::ActiveTuning;
use foca_agent_os::faults::Fault;
use serde::{Deserialize, Serialize};

/// The response of `GET /v1/info`.
#[derive(Deserialize)]
pub struct Info {
    /// The advertised address.
    pub addr: String,
    pub(crate) name: String,
    /// The cluster name, which may be empty.
    pub cluster: String,
    pub(crate) version: String,
    pub(crate) started: f64,
    pub(crate) not_ready: Option<String>,
    pub(crate) unanswered: Option<String>,
    pub(crate) agreed: Option<f64>,
    pub(crate) members: MemberCounts,
    /// Fingerprint of the member list.
    pub(crate) view: String,
    pub(crate) sealed_with: Option<String>,
    pub(crate) stalled: u64,
    /// Agents send this list, even if it is empty. Embedded nodes do not.
    pub(crate) handlers: Option<Vec<HandlerStatus>>,
    #[serde(default)]
    pub(crate) faults: Vec<Fault>,
    #[serde(default)]
    pub(crate) agent_faults: Vec<Fault>,
    /// The peers that respond only through relays.
    #[serde(default)]
    pub(crate) relayed: Vec<MemberRef>,
    /// A summary of recently rejected datagrams.
    pub(crate) rejected: Option<String>,
    /// The agent's transport and protocol settings. Embedded nodes do not send them.
    pub(crate) tuning: Option<ActiveTuning>,
    /// Absent without `--election`.
    pub election: Option<ElectionStatus>,
}

/// The number of members in each state.
#[derive(Deserialize)]
pub(crate) struct MemberCounts {
    pub(crate) alive: u64,
    pub(crate) suspect: u64,
    pub(crate) down: u64,
    pub(crate) left: u64,
}

/// An event handler, its totals, and the exit code of its most recent run.
#[derive(Deserialize)]
pub(crate) struct HandlerStatus {
    pub(crate) on: String,
    pub(crate) run: String,
    pub(crate) runs: u64,
    pub(crate) failed: u64,
    pub(crate) dropped: u64,
    pub(crate) code: Option<i32>,
    #[serde(default)]
    pub(crate) timed_out: bool,
}

/// The response of `GET /v1/members`.
#[derive(Deserialize)]
pub(crate) struct MemberList {
    pub(crate) members: Vec<Member>,
}

/// An entry of the member list.
#[derive(Deserialize, Serialize)]
pub(crate) struct Member {
    pub(crate) addr: String,
    /// Start time of the member's process, in milliseconds since the Unix epoch.
    pub(crate) generation: u64,
    pub(crate) state: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) name: String,
    pub(crate) since: f64,
    /// Whether the member's name and tags have yet to arrive.
    #[serde(default, skip_serializing)]
    pub(crate) pending: bool,
}

impl Member {
    pub(crate) fn to_ref(&self) -> MemberRef {
        MemberRef {
            addr: self.addr.clone(),
            name: self.name.clone(),
        }
    }

    pub(crate) fn iter_tags(&self) -> impl Iterator<Item = (&str, &str)> {
        self.tags.iter().map(|(key, value)| (&**key, &**value))
    }
}

/// One event in the stream of `GET /v1/events`.
#[derive(Deserialize)]
pub(crate) struct Entry {
    pub(crate) time: f64,
    pub(crate) event: String,
    pub(crate) member: Option<MemberRef>,
    pub(crate) tags: Option<BTreeMap<String, String>>,
    pub(crate) times: Option<u64>,
    pub(crate) seconds: Option<f64>,
    pub(crate) missing: Option<u64>,
    /// The type of the lost events, if all have the same.
    pub(crate) only: Option<String>,
    /// The name of a user event.
    pub(crate) name: Option<String>,
    pub(crate) payload: Option<String>,
    /// The payload in base64. It is sent instead of `payload` if the payload is not a single line
    /// of text.
    pub(crate) payload_base64: Option<String>,
}

/// One line of the response of `POST /v1/query`: the result for one member.
#[derive(Deserialize)]
pub(crate) struct Response {
    pub(crate) member: MemberRef,
    /// Total number of members that the query targets.
    #[serde(rename = "of")]
    pub(crate) total: usize,
    pub(crate) seconds: f64,
    /// The exit code of the remote handler.
    pub(crate) code: Option<u8>,
    #[serde(rename = "answer")]
    pub(crate) output: Option<String>,
    /// The end of a failed handler's stderr.
    pub(crate) stderr: Option<String>,
    /// Machine-readable reason why the member did not respond. `message` gives the reason in words.
    pub(crate) error: Option<String>,
    pub(crate) message: Option<String>,
}

impl Response {
    pub(crate) fn is_down(&self) -> bool {
        self.error.as_deref() == Some("down")
    }

    /// Returns whether the member has no handler for the query, or for any.
    pub(crate) fn is_declined(&self) -> bool {
        self.error.as_deref() == Some("unanswered") || self.has_no_queries()
    }

    /// Returns whether the member has shown, in the ack of a probe, that it does not support queries.
    pub(crate) fn has_no_queries(&self) -> bool {
        self.error.as_deref() == Some("takes_no_part")
    }
}

/// One line of the response of `POST /v1/query` in a dry run.
#[derive(Deserialize)]
pub(crate) struct Target {
    pub(crate) member: MemberRef,
}

/// The body of a response with an error status.
#[derive(Deserialize)]
pub struct ErrorResponse {
    /// What went wrong.
    pub error: ErrorDetail,
}

/// A machine-readable error code and a human-readable message.
#[derive(Deserialize)]
pub struct ErrorDetail {
    pub(crate) code: String,
    /// The message for the operator.
    pub message: String,
}
