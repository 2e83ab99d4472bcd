//! Detection of an agent that reaches no peer, for the commands that need one.

use foca_agent_api::responses::WARNING_HEADER;
use foca_http::Body;
use foca_runtime_tokio::{Handle, SeedStatus};
use http::{HeaderValue, Response};

/// Probe periods without a datagram after which the agent counts as cut off. Declaring all of its
/// peers down can take minutes.
const IDLE_PERIODS: u32 = 5;

/// Adds a warning to `response` if the agent is isolated.
pub(super) fn warn_if_isolated(handle: &Handle, response: &mut Response<Body>, consequence: &str) {
    if is_isolated(handle)
        && let Ok(warning) =
            HeaderValue::try_from(format!("this agent reaches no peer: {consequence}"))
    {
        response.headers_mut().append(WARNING_HEADER, warning);
    }
}

/// Returns whether the agent has or had a cluster, but reaches no peer.
pub(super) fn is_isolated(handle: &Handle) -> bool {
    let view = handle.view();
    if view.iter().any(|member| !member.is_me) {
        return handle.diagnostics().idle_time >= handle.config().probe_period * IDLE_PERIODS;
    }
    let seeds = handle.seeds();
    view.gone().any(|member| !member.is_me)
        || seeds.iter().any(|(_, status)| *status != SeedStatus::Local)
}
