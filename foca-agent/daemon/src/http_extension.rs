//! The agent's additional fields in `/v1/info`, and its metrics in `/metrics`.

use std::collections::BTreeSet;

use foca_agent_api::election::ElectionStatus;
use foca_agent_api::status::ActiveTuning;
use foca_agent_handlers::running::Handlers;
use foca_agent_os::faults;
use foca_agent_os::faults::Fault;
use foca_http::StatusService;
use serde::Serialize;

use crate::election::Election;

/// The parts of the agent that report on themselves.
#[derive(Clone)]
pub(crate) struct Extension {
    pub(crate) handlers: Handlers,
    pub(crate) tuning: ActiveTuning,
    pub(crate) election: Option<Election>,
}

/// Who reads the responses.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Audience {
    /// Any host that can reach `--http`.
    Public,
    /// Users of the control socket. Only they see command lines, which may contain passwords, and
    /// the messages of faults, which contain paths and may quote files.
    Private,
}

/// The fields that the agent adds to `/v1/info`.
#[derive(Serialize)]
struct Info {
    #[cfg(unix)]
    handlers: Vec<foca_agent_handlers::running::HandlerInfo>,
    tuning: ActiveTuning,
    #[serde(skip_serializing_if = "Option::is_none")]
    election: Option<ElectionStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    agent_faults: Option<Vec<Fault>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    agent_fault_kinds: BTreeSet<String>,
}

impl Extension {
    /// Returns a copy of `service` that also reports on the agent.
    pub(crate) fn extend(&self, service: &StatusService, audience: Audience) -> StatusService {
        let (for_info, for_metrics) = (self.clone(), self.clone());
        service.with_extension(
            move || for_info.info(audience),
            move || for_metrics.handlers.metrics() + &crate::metrics::render(),
        )
    }

    fn info(&self, audience: Audience) -> Info {
        let is_private = audience == Audience::Private;
        Info {
            #[cfg(unix)]
            handlers: self.handlers.info(is_private),
            tuning: self.tuning.clone(),
            election: self.election.as_ref().map(Election::status),
            agent_faults: is_private.then(faults::current),
            agent_fault_kinds: faults::kinds(),
        }
    }
}
