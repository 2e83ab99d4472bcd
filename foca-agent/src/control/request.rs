//! What commands ask for, and why it is refused.

use foca_http::Problem;
use foca_runtime_tokio::QUESTION_NAME_BYTES_MAX;
use http::StatusCode;
use serde::Deserialize;

use crate::handlers::is_name;

pub(crate) fn bad(code: &'static str, problem: impl Into<String>) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, code, problem)
}

/// Reads the body of a command.
pub(crate) fn read<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Problem> {
    let wrong = |error| bad("bad_json", format!("the command cannot be read: {error}"));
    serde_json::from_slice(body).map_err(wrong)
}

/// Refuses the name of a question or an event that handlers could not have.
pub(crate) fn check_name(name: &str) -> Result<(), Problem> {
    if is_name(name) {
        return Ok(());
    }
    let message = format!(
        "{name:?} is no name: it has up to {QUESTION_NAME_BYTES_MAX} letters, digits, `.`, `:`, `_` and `-`"
    );
    Err(bad("bad_name", message))
}

pub(crate) fn unknown_member(message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_member", message)
}
