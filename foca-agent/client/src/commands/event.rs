//! `foca-agent event`: user event broadcast.

use std::io::{self, Read as _};

use foca_agent_os::error::Failure;
use foca_http::Filter;
use serde_json::json;

use crate::connection::Agent;
use crate::options::EventOptions;
use crate::output::{print_json, warn};

/// The payload argument that means "read from stdin".
const STDIN: &str = "-";

/// Maximum number of payload bytes read from stdin. The actual size limit of an event is lower, and
/// the agent enforces it.
const STDIN_BYTES_MAX: u64 = 64 * 1_024;

/// Broadcasts a user event.
pub fn event(options: &EventOptions) -> Result<(), Failure> {
    let payload = match &*options.payload {
        STDIN => read_stdin()?,
        text => text.to_owned(),
    };
    if looks_like_filter(&options.payload) {
        warn(format!(
            "{:?} is the payload, not a filter: every member receives this event. Use `foca-agent \
             query` to select members, or pass the payload on stdin to silence this warning",
            options.payload
        ));
    }
    let body = json!({"name": options.name, "payload": payload});
    let agent = Agent::find(&options.client)?;
    let response = agent.request_text("POST /v1/event", &body.to_string())?;
    if options.client.json {
        print_json(&response)?;
    }
    Ok(())
}

fn read_stdin() -> Result<String, Failure> {
    let failure = |cause| Failure::Running(format!("cannot read stdin: {cause}"));
    let mut stdin = io::stdin().take(STDIN_BYTES_MAX + 1);
    let text = io::read_to_string(&mut stdin);
    if stdin.limit() == 0 {
        return Err(failure("it has more than 64 KiB".to_owned()));
    }
    let text = text.map_err(|error| failure(error.to_string()))?;
    // Strip the newline that `echo` appends.
    Ok(text.strip_suffix('\n').unwrap_or(&text).to_owned())
}

fn looks_like_filter(payload: &str) -> bool {
    payload.parse::<Filter>().is_ok_and(|filter| {
        let is_key = |char: char| char.is_alphanumeric() || "._-/".contains(char);
        let is_base64 = payload.len().is_multiple_of(4)
            && payload.ends_with('=')
            && payload.contains(|char: char| char.is_ascii_uppercase());
        // Such as 1.0~rc1.
        let is_version = filter.is_pattern() && !payload.contains(['!', ',', '*']);
        filter.key().chars().all(is_key) && !is_base64 && !is_version
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_payloads_that_look_like_filters() {
        for payload in [
            "role=web",
            "role != db",
            "drain=",
            "app.io/tier=a",
            "role~web,db",
        ] {
            assert!(looks_like_filter(payload), "{payload}");
        }
        for payload in [
            "",
            "-",
            "v2",
            "1.0~rc1",
            "YQ==",
            "https://a/?b=c",
            r#"{"a":"b=c"}"#,
            "set a=b",
        ] {
            assert!(!looks_like_filter(payload), "{payload}");
        }
    }
}
