//! Encoding of a failed query handler's stderr, which is appended to its stdout in the response.

use std::time::Duration;

use foca_agent_api::status::{STATUS, Status};
use foca_runtime_tokio::limits::RESPONSE_BYTES_MAX;
use foca_runtime_tokio::text::sanitize_lines;
use foca_runtime_tokio::{Handle, NodeId};

/// The line that separates stdout from stderr in a query response.
const SEPARATOR: &str = "\n--- stderr ---\n";

/// Number of bytes reserved for stderr in a response whose stdout has to be truncated anyway.
pub(crate) const STDERR_BYTES_RESERVED: usize = 256;

/// Timeout of the status query that finds out whether a query's sender can separate stderr from
/// stdout.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether the `sender` of a query can separate stderr from stdout in a response.
/// Applications would treat both as stdout. Finding out takes a status
/// query, which may use up to half of `remaining`, the time left to respond.
pub(crate) async fn accepts_stderr(handle: &Handle, sender: &NodeId, remaining: Duration) -> bool {
    let timeout = STATUS_TIMEOUT.min(remaining / 2);
    let response = handle.query(sender, STATUS, b"", timeout).await;
    let status = response
        .ok()
        .and_then(|json| serde_json::from_slice::<Status>(&json).ok());
    // Every agent that reports its tuning also separates stderr.
    status.is_some_and(|status| status.tuning.is_some())
}

/// Appends a separator and `stderr` to `response`. If `stderr` does not fit in a response, only its
/// end is kept.
pub(crate) fn append_stderr(mut response: Vec<u8>, stderr: &[u8]) -> Vec<u8> {
    let room = RESPONSE_BYTES_MAX.saturating_sub(response.len() + SEPARATOR.len());
    let stderr = sanitize_lines(&String::from_utf8_lossy(stderr));
    let stderr = stderr.trim_end();
    let mut starts = stderr.len().saturating_sub(room)..stderr.len();
    if let Some(tail) = starts.find_map(|start| stderr.get(start..)) {
        response.extend(SEPARATOR.as_bytes());
        response.extend(tail.as_bytes());
    }
    response
}

/// Splits the response of a failed handler into its stdout and, if present, its stderr.
pub fn split_stderr(response: &[u8]) -> (&[u8], Option<&[u8]>) {
    let mut windows = response.windows(SEPARATOR.len());
    match windows.position(|window| window == SEPARATOR.as_bytes()) {
        Some(at) => (&response[..at], Some(&response[at + SEPARATOR.len()..])),
        None => (response, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stderr_is_sanitised_and_never_displaces_stdout() {
        let join = |stdout: &str, stderr: &str| {
            String::from_utf8(append_stderr(stdout.into(), stderr.as_bytes())).expect("UTF-8")
        };
        assert_eq!(join("out\n", "\n"), "out\n");
        let response = join("out\n", "a\u{1b}\nb\n");
        let expected = (&b"out\n"[..], Some("a\u{fffd}\nb".as_bytes()));
        assert_eq!(split_stderr(response.as_bytes()), expected);
        for len in 990..=RESPONSE_BYTES_MAX {
            let stdout = "x".repeat(len);
            let response = join(&stdout, &("é".repeat(500) + "!"));
            assert!(response.len() <= RESPONSE_BYTES_MAX);
            let (kept, stderr) = split_stderr(response.as_bytes());
            assert_eq!(kept, stdout.as_bytes());
            assert!(stderr.is_none_or(|text| text.ends_with(b"!")));
        }
    }
}
