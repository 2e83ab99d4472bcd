//! A language-neutral user event format, shared with the agent and Python.

use std::fmt;

use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Prefix of an encoded named event. No postcard string, list, enum or varint of up to 64 bits
/// starts with these bytes. Raw bytes, floats and 128-bit integers can, so a subscriber gets a
/// named event only if its type also consumes exactly the event's bytes.
const MARK: [u8; 10] = [0xFF; 10];

/// A user event with a name and a payload, as sent by Python members and the agent.
///
/// Send it with [`Handle::send_event`](crate::Handle::send_event), and receive it with
/// `user_events::<NamedEvent>()`.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct NamedEvent {
    /// The event name, such as `deploy`.
    pub name: String,
    /// Application-defined data.
    pub payload: Vec<u8>,
}

impl NamedEvent {
    /// Creates an event. Name and payload together are limited to about a kilobyte: see
    /// [`EVENT_BYTES_MAX`](crate::limits::EVENT_BYTES_MAX).
    pub fn new(name: impl Into<String>, payload: impl Into<Vec<u8>>) -> Self {
        Self {
            name: name.into(),
            payload: payload.into(),
        }
    }
}

impl Serialize for NamedEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (MARK, &self.name, &self.payload).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NamedEvent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let AnyEvent(named) = AnyEvent::deserialize(deserializer)?;
        named.ok_or_else(|| D::Error::custom("an event of another type"))
    }
}

/// A user event of any type: `Some` for a [`NamedEvent`], otherwise `None`.
///
/// Subscribe with `user_events::<AnyEvent>()` to keep events of other types from being counted as
/// undecodable.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct AnyEvent(pub Option<NamedEvent>);

impl<'de> Deserialize<'de> for AnyEvent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(3, Parts).map(Self)
    }
}

struct Parts;

impl<'de> Visitor<'de> for Parts {
    type Value = Option<NamedEvent>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an event")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Option<NamedEvent>, A::Error> {
        let Ok(Some(MARK)) = parts.next_element() else {
            return Ok(None);
        };
        let (Ok(Some(name)), Ok(Some(payload))) = (parts.next_element(), parts.next_element())
        else {
            return Ok(None);
        };
        Ok(Some(NamedEvent { name, payload }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_events_are_distinguishable() {
        let event = NamedEvent::new("deploy", "v2");
        let bytes = postcard::to_allocvec(&event).expect("it can be encoded");
        assert_eq!(bytes, [&[0xFF; 10][..], b"\x06deploy\x02v2"].concat());
        assert_eq!(postcard::from_bytes(&bytes), Ok(event));
        assert!(postcard::from_bytes::<String>(&bytes).is_err());
        assert!(postcard::from_bytes::<Option<u8>>(&bytes).is_err());
        assert!(postcard::from_bytes::<u64>(&bytes).is_err());
        let text = postcard::to_allocvec("a text that is longer than the mark").expect("a text");
        assert!(postcard::from_bytes::<NamedEvent>(&text).is_err());
        assert_eq!(postcard::from_bytes(&text), Ok(AnyEvent(None)));
        assert_eq!(postcard::from_bytes(&[7]), Ok(AnyEvent(None)));
    }
}
