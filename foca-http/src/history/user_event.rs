//! The JSON representation of user events in the history.

use base64ct::{Base64, Encoding as _};
use foca_runtime::metadata::NamedEvent;
use foca_runtime::text::replace_controls;
use serde::Serialize;

/// A user event that a member broadcast, such as a deployment notice.
#[derive(Serialize)]
pub(crate) struct UserEventRecord {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    /// The payload in Base64. Set instead of `payload` if the bytes are not UTF-8, or contain
    /// control characters that the JSON output would replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
    lamport: u32,
}

impl UserEventRecord {
    pub(crate) fn new(event: NamedEvent, lamport: u32) -> Self {
        let (payload, payload_base64) = match str::from_utf8(&event.payload) {
            Ok(text) if replace_controls(text, &['\t']) == text => (Some(text.to_owned()), None),
            _ => (None, Some(Base64::encode_string(&event.payload))),
        };
        Self {
            name: event.name,
            payload,
            payload_base64,
            lamport,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        let texts = [&self.payload, &self.payload_base64];
        self.name.len() + texts.into_iter().flatten().map(String::len).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn payload_is_serialized_losslessly() {
        for (payload, expected) in [
            (&b"v2\tnow"[..], json!({"payload": "v2\tnow"})),
            (b"a\nb", json!({"payload_base64": "YQpi"})),
            (b"\xFF", json!({"payload_base64": "/w=="})),
        ] {
            let record = UserEventRecord::new(NamedEvent::new("deploy", payload), 1);
            let mut record: Value =
                serde_json::from_slice(&crate::json::to_json(&record)).expect("JSON");
            let fields = record.as_object_mut().expect("an object");
            fields.retain(|key, _| key.starts_with("payload"));
            assert_eq!(record, expected);
        }
    }
}
