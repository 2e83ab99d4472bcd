//! Errors as programs read them.

use http::{Response, StatusCode};
use serde::Serialize;

use crate::{Body, json};

/// Why a request was not answered, such as
/// `{"error":{"code":"unknown_member","message":"no member is called db9"}}`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Problem {
    status: StatusCode,
    code: &'static str,
    message: String,
}

impl Problem {
    /// Programs decide by `code`, and people read `message`.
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
}

#[derive(Serialize)]
struct Object<'a> {
    error: Inner<'a>,
}

#[derive(Serialize)]
struct Inner<'a> {
    code: &'a str,
    message: &'a str,
}

impl From<Problem> for Response<Body> {
    fn from(problem: Problem) -> Self {
        let (code, message) = (problem.code, &*problem.message);
        let mut response = json(&Object {
            error: Inner { code, message },
        });
        *response.status_mut() = problem.status;
        response
    }
}
