#![doc = include_str!("../README.md")]
#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::std_instead_of_core, clippy::alloc_instead_of_core)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod asked;
mod compare;
mod error;
mod events;
mod flush;
mod follow;
#[cfg(test)]
mod golden;
mod hashes;
mod heard;
mod letters;
mod meta;
mod mtu;
mod own;
mod page;
mod publish;
mod pulls;
mod questions;
mod receive;
mod replay;
mod settings;
mod stats;
mod store;
mod sync_check;
mod take;
mod talk;
mod tell;
mod wire;

pub use error::{AskError, EventError, FlushError, MetaError};
pub use events::UserEvent;
pub use heard::{PING_QUERY, UserQuestion};
pub use meta::Meta;
pub use settings::{
    ANSWER_BYTES_MAX, ASKED_MAX, EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_UNTOLD_MAX,
    FALLBACK_DATAGRAM_BYTES, MetaSettings, QUESTION_BYTES_MAX, QUESTION_NAME_BYTES_MAX,
    QUESTION_TIME_MAX, QUESTIONS_MAX, QUESTIONS_PER_MEMBER_MAX, VALUE_BYTES_MAX,
};
pub use stats::MetaStats;
