//! JSON that is parsed one level at a time.

use std::collections::BTreeMap;

use serde::de::{Deserializer, IntoDeserializer, Visitor};
use serde::{Deserialize, forward_to_deserialize_any};
use serde_json::value::RawValue;
use serde_json::{Error, Result, Value, from_str};

/// The text of a well-formed JSON value.
///
/// It deserializes like a [`Value`], in which the last of repeated keys wins. But a
/// `Value` can take 100 times the size of its text, even if nothing of it is kept.
#[derive(Clone, Copy, Deserialize)]
pub(crate) struct LazyJson<'a>(#[serde(borrow)] &'a RawValue);

pub(crate) type Object<'a> = BTreeMap<String, LazyJson<'a>>;

impl<'de> Deserializer<'de> for LazyJson<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let text = self.0.get();
        if text.starts_with('{') {
            let object: Object<'_> = from_str(text)?;
            object.into_deserializer().deserialize_any(visitor)
        } else if text.starts_with('[') {
            let array: Vec<Self> = from_str(text)?;
            array.into_deserializer().deserialize_any(visitor)
        } else {
            // Errors of a `Value` name no line and column, which would be those within `text`.
            from_str::<Value>(text)?.deserialize_any(visitor)
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.get() {
            "null" => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier
    }
}

impl<'de> IntoDeserializer<'de, Error> for LazyJson<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
