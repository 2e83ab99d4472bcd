//! `Debug` and `Display` of the public types.

use foca_http::{Limits, Problem, json};
use http::StatusCode;

use crate::support::TestCluster;

#[test]
fn output_is_short_and_reveals_no_content() {
    let service = TestCluster::new(Limits::default()).service;
    assert_eq!(format!("{service:?}"), "StatusService { .. }");
    let body = json(&"private").into_body();
    assert_eq!(format!("{body:?}"), "Body { is_stream: false, .. }");
}

#[test]
fn problem_displays_its_message() {
    let problem = Problem::new(StatusCode::NOT_FOUND, "unknown_key", "no key named k");
    assert_eq!(problem.to_string(), "no key named k");
}
