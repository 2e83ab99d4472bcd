//! The `/livez` and `/readyz` routes.

use std::thread;
use std::time::Duration;

use foca_runtime::protocol::{Broadcasts, Codec};
use foca_runtime::{Addressable, Handle, Liveness};
use http::{Response, StatusCode, Uri};

use crate::Problem;
use crate::body::{Body, build_response};

/// Interval at which a request handler checks whether another thread has released the node's lock.
const LOCK_POLL_INTERVAL: Duration = Duration::from_micros(200);

pub(crate) fn livez<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    node: &Handle<I, C, B>,
) -> Response<Body> {
    respond(not_live(node))
}

pub(crate) fn readyz<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    node: &Handle<I, C, B>,
    uri: &Uri,
) -> Result<Response<Body>, Problem> {
    let is_strict = is_strict(uri)?;
    let failure = wait_for_lock(node)
        .err()
        .or_else(|| not_live(node))
        .or_else(|| {
            let readiness = node.readiness();
            (!readiness.is_ready()).then(|| readiness.to_string())
        })
        .or_else(|| {
            let seeds = is_strict.then(|| node.unreachable_seeds())?;
            (!seeds.is_empty()).then(|| format!("no answer yet from {}", seeds.join(", ")))
        });
    Ok(respond(failure))
}

/// Waits until the node's lock is free. Returns an error message if the node's driver stalls first.
///
/// Blocking on the lock of a stalled driver would hang the server's thread, and `/livez` with it.
pub(crate) fn wait_for_lock<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    node: &Handle<I, C, B>,
) -> Result<(), String> {
    while node.is_locked() {
        if let Liveness::Stalled(time) = node.liveness() {
            return Err(stalled(time));
        }
        thread::sleep(LOCK_POLL_INTERVAL);
    }
    Ok(())
}

fn not_live<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    node: &Handle<I, C, B>,
) -> Option<String> {
    let liveness = node.liveness();
    if let Liveness::Stalled(time) = liveness {
        return Some(stalled(time));
    }
    (liveness == Liveness::Ended).then(|| "this member has ended".to_owned())
}

fn stalled(time: Duration) -> String {
    format!("this member has been stalled for {} s", time.as_secs())
}

/// Parses the `strict` parameter. Unknown parameters are ignored, because health checkers append
/// their own.
fn is_strict(uri: &Uri) -> Result<bool, Problem> {
    let mut params = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let Some((_, value)) = params.find(|(key, _)| key == "strict") else {
        return Ok(false);
    };
    match &*value {
        "" | "1" | "true" => Ok(true),
        "0" | "false" => Ok(false),
        _ => Err(Problem::bad_filter("strict must be true or false")),
    }
}

/// Builds a health check response: 200 with `ok`, or 503 with the reason for the failure.
fn respond(failure: Option<String>) -> Response<Body> {
    let status = match failure {
        Some(_) => StatusCode::SERVICE_UNAVAILABLE,
        None => StatusCode::OK,
    };
    let text = failure.unwrap_or_else(|| "ok".to_owned()) + "\n";
    let mut response = build_response("text/plain; charset=utf-8", text);
    *response.status_mut() = status;
    response
}
