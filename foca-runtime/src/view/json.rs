//! `Serialize` implementations for views, intended for JSON.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use foca_core::State;
use serde::{Serialize, Serializer};

use crate::{Addressable, MemberView, View};

#[derive(Serialize)]
struct Entry<'a> {
    addr: String,
    generation: u64,
    state: &'static str,
    me: bool,
    tags: &'a BTreeMap<String, String>,
    name: &'a str,
    since: f64,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pending: bool,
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
            tags: self.tags(),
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
