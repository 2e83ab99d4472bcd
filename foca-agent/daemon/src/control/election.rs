//! The routes of the election: stepping down, and those through which `standby` uses its agent.

use foca_agent_api::election::PollResponse;
use foca_http::{Body, Problem, json};
use http::{Response, StatusCode};

use crate::context::Context;
use crate::control::request::{parse_body, unavailable};
use crate::election::Election;

pub(crate) fn post_step_down(context: &Context) -> Result<Response<Body>, Problem> {
    let stepped_down = election(context)?.step_down();
    Ok(json(&serde_json::json!({ "stepped_down": stepped_down })))
}

pub(crate) fn post_poll(context: &Context) -> Result<Response<Body>, Problem> {
    let election = election(context)?;
    Ok(json(&PollResponse {
        lease: election.leases.claim(),
        status: election.status(),
    }))
}

/// Responds with the name of the heir.
pub(crate) async fn post_lease(context: &Context, body: &[u8]) -> Result<Response<Body>, Problem> {
    let passing = election(context)?.pass_lease(&context.handle, parse_body(body)?);
    let heir = passing.await.map_err(|it| unavailable("no_heir", it))?;
    Ok(json(&heir))
}

fn election(context: &Context) -> Result<&Election, Problem> {
    let message = "the agent runs without --election";
    let problem = || Problem::new(StatusCode::CONFLICT, "no_election", message);
    context.election.as_ref().ok_or_else(problem)
}
