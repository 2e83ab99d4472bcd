//! Events that programs in all languages understand.

use std::fmt;

use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// No text, list, variant or long number begins like this. So a program that sends events of a type of its own does not take
/// these for them.
const MARK: [u8; 10] = [0xFF; 10];

/// An event with a name and a payload, as members in Python send it. In Rust, send it with
/// [`Handle::send_event`](crate::Handle::send_event), and listen with `user_events::<NamedEvent>()`.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct NamedEvent {
    /// What happened.
    pub name: String,
    /// What else there is to know.
    pub payload: Vec<u8>,
}

impl NamedEvent {
    /// Name and payload together have about a kilobyte at most: see [`EVENT_BYTES_MAX`](crate::EVENT_BYTES_MAX).
    pub fn new(name: impl Into<String>, payload: impl Into<Vec<u8>>) -> Self {
        let (name, payload) = (name.into(), payload.into());
        Self { name, payload }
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

/// An event of any type, which may be a named one. Programs that listen to `user_events::<AnyEvent>()` do not count the events
/// of other programs as undecodable.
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
    fn named_events_are_told_from_others() {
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
