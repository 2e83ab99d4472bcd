// SPDX-License-Identifier: CC0-1.0
//! A replicated [`Map`] and [`LargeQueries`] on foca. This is an example: copy it instead of
//! depending on it. Its README has the guarantees and the limits.

mod clock;
mod error;
mod large;
mod map;
mod messages;
mod outbox;
mod pacer;
mod protocol;
mod pull;
mod replica;
mod store;
mod warnings;
mod window;
mod wire;

pub use clock::Clock;
pub use error::Error;
pub use large::{DEFAULT_BYTES_PER_SECOND, LargeQueries, PAYLOAD_BYTES_MAX};
pub use map::Map;
pub use replica::{ENTRY_BYTES_MAX, Settings};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
