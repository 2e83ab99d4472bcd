//! Named events as readers of the history get them.

use base64ct::{Base64, Encoding as _};
use foca_runtime::NamedEvent;
use foca_runtime::text::replace_controls;
use serde::Serialize;

/// What a member told all others, such as a deployment.
#[derive(Serialize)]
pub(crate) struct Shown {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    /// In place of a payload that is no text, or has control characters, which JSON of this crate does not keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
    lamport: u32,
}

impl Shown {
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
    fn payload_arrives_as_it_was_sent() {
        for (payload, expected) in [
            (&b"v2\tnow"[..], json!({"payload": "v2\tnow"})),
            (b"a\nb", json!({"payload_base64": "YQpi"})),
            (b"\xFF", json!({"payload_base64": "/w=="})),
        ] {
            let shown = Shown::new(NamedEvent::new("deploy", payload), 1);
            let mut shown: Value =
                serde_json::from_slice(&crate::json::to_json(&shown)).expect("JSON");
            let fields = shown.as_object_mut().expect("an object");
            fields.retain(|key, _| key.starts_with("payload"));
            assert_eq!(shown, expected);
        }
    }
}
