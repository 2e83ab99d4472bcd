//! Request parsing and error responses shared by the control routes.

use base64ct::{Base64, Encoding as _};
use foca_agent_handlers::spec::is_valid_name;
use foca_http::Problem;
use foca_runtime_tokio::limits::QUERY_NAME_BYTES_MAX;
use http::StatusCode;
use serde::Deserialize;

pub(crate) fn bad_request(code: &'static str, problem: impl Into<String>) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, code, problem)
}

/// Parses a JSON request body.
pub(crate) fn parse_body<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Problem> {
    serde_json::from_slice(body)
        .map_err(|error| bad_request("bad_json", format!("invalid request body: {error}")))
}

/// Returns the bytes that a request gives as either `payload` or `payload_base64`.
pub(crate) fn decode_payload(text: &str, base64: &str) -> Result<Vec<u8>, Problem> {
    let bytes = match (text, base64) {
        (_, "") => Ok(text.into()),
        ("", _) => Base64::decode_vec(base64)
            .map_err(|_| "`payload_base64` must be standard, padded base64 without line breaks"),
        _ => Err("specify either `payload` or `payload_base64`"),
    };
    bytes.map_err(|message| bad_request("bad_json", message))
}

/// Rejects a query or event name that no handler could match.
pub(crate) fn check_name(name: &str) -> Result<(), Problem> {
    if is_valid_name(name) {
        return Ok(());
    }
    let message = format!(
        "invalid name {name:?}: use up to {QUERY_NAME_BYTES_MAX} letters, \
         digits, `.`, `:`, `_` and `-`"
    );
    Err(bad_request("bad_name", message))
}

pub(crate) fn unknown_member(message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_member", message)
}

pub(crate) fn too_long(message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_long", message)
}

pub(crate) fn unavailable(code: &'static str, message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, code, message)
}
