//! `POST /v1/reload` and `POST /v1/leave`.

use std::time::Duration;

use foca_http::{Body, Problem, json};
use http::{Response, StatusCode};
use tokio::time::timeout;

use crate::context::lifecycle_requests::Requests;
use crate::control::request::unavailable;

/// How long a request waits for the reload to finish. A reload can block if one of its files is a
/// pipe or is on a hung mount.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(8);

pub(crate) async fn post_reload(requests: &Requests) -> Result<Response<Body>, Problem> {
    let Ok(Some(report)) = timeout(RELOAD_TIMEOUT, requests.reload()).await else {
        let message =
            format!("the reload has not finished after {RELOAD_TIMEOUT:?}: reading a file blocks");
        return Err(unavailable("busy", message));
    };
    match report.failure() {
        None => Ok(json(&report)),
        Some(failure) if report.errors.is_empty() => Err(Problem::new(
            StatusCode::CONFLICT,
            "needs_restart",
            format!("{failure}; all other changes were applied"),
        )),
        Some(failure) => Err(Problem::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "bad_config",
            failure,
        )),
    }
}

pub(crate) async fn post_leave(requests: &Requests) -> Result<Response<Body>, Problem> {
    let report = requests.leave().await;
    report.map(|report| json(&report)).ok_or_else(stopping)
}

pub(crate) fn stopping() -> Problem {
    unavailable("stopping", "the agent is stopping")
}
