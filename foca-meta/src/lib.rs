#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::std_instead_of_core, clippy::alloc_instead_of_core)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod config;
mod error;
mod flush;
mod gossip;
mod meta;
mod outbox;
mod path_mtu;
mod query;
mod stats;
mod store;
mod user_events;
mod wire;

pub use config::{
    ANSWER_BYTES_MAX, ASKED_MAX, EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_UNTOLD_MAX,
    FALLBACK_DATAGRAM_BYTES, MetaSettings, QUESTION_BYTES_MAX, QUESTION_NAME_BYTES_MAX,
    QUESTION_TIME_MAX, QUESTIONS_MAX, QUESTIONS_PER_MEMBER_MAX, VALUE_BYTES_MAX,
};
pub use error::{AskError, EventError, FlushError, MetaError};
pub use meta::Meta;
pub use query::incoming::{PING_QUERY, UserQuestion};
pub use stats::MetaStats;
pub use user_events::UserEvent;
