//! Machine-readable error responses.

use http::{Response, StatusCode};

use crate::{Body, json};

/// An HTTP error that converts into a JSON response, such as
/// `{"error":{"code":"unknown_member","message":"no member named db9"}}`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Problem {
    status: StatusCode,
    code: &'static str,
    message: String,
}

impl Problem {
    /// Creates an error. `code` is a stable identifier for clients to match on, and `message` is
    /// for humans.
    pub fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            status,
            code,
            message,
        }
    }

    pub(crate) fn bad_filter(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "bad_filter", message)
    }

    pub(crate) fn unavailable(code: &'static str, message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, code, message)
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Problem {}

impl From<Problem> for Response<Body> {
    fn from(problem: Problem) -> Self {
        let error = serde_json::json!({"code": problem.code, "message": problem.message});
        let mut response = json(&serde_json::json!({"error": error}));
        *response.status_mut() = problem.status;
        response
    }
}
