//! `Serialize` implementations for views, intended for JSON.

use std::time::{SystemTime, UNIX_EPOCH};

use foca_core::State;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use crate::{Addressable, MemberView, View};

#[derive(Serialize)]
#[serde(bound = "")]
struct Entry<'a, I> {
    addr: String,
    generation: u64,
    state: &'static str,
    me: bool,
    #[serde(serialize_with = "serialize_tags")]
    tags: &'a MemberView<I>,
    name: &'a str,
    since: f64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pending: bool,
}

fn serialize_tags<I, S: Serializer>(
    member: &MemberView<I>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    // Binary formats need the length in advance.
    let mut map = serializer.serialize_map(Some(member.iter_tags().count()))?;
    for (key, value) in member.iter_tags() {
        map.serialize_entry(key, value)?;
    }
    map.end()
}

/// Serializes as an object with `addr`, `generation`, `state`, `me`, `tags`, `name` and `since`
/// (Unix time in seconds). A member whose metadata has not arrived also has `"pending":true`.
impl<I: Addressable> Serialize for MemberView<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entry = Entry {
            addr: self.id.endpoint().to_string(),
            generation: self.id.generation(),
            state: state_name(self.state),
            me: self.is_me,
            tags: self,
            name: self.name(),
            since: unix_seconds(self.since()),
            pending: self.is_pending(),
        };
        entry.serialize(serializer)
    }
}

/// Serializes as a list of the active members.
impl<I: Addressable> Serialize for View<I> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

pub(crate) const fn state_name(state: State) -> &'static str {
    match state {
        State::Alive => "alive",
        State::Suspect => "suspect",
        State::Down => "down",
        State::Left => "left",
    }
}

pub(crate) fn unix_seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH)
        .map_or(0.0, |since| since.as_secs_f64())
}
