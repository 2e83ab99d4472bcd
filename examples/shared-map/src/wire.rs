// SPDX-License-Identifier: CC0-1.0
//! The encoding of messages and snapshots: a version byte, followed by postcard.

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::error::Error;

/// Increase this when you change a message or a record.
const VERSION: u8 = 1;

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(&(VERSION, value)).expect("postcard supports our types")
}

/// Decodes a value, and returns it with the bytes that follow.
pub(crate) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), Error> {
    match bytes {
        [VERSION, rest @ ..] => postcard::take_from_bytes(rest).map_err(|_| Error::Damaged),
        [version, ..] => Err(Error::Version(*version)),
        [] => Err(Error::Damaged),
    }
}

/// Returns a hash that is the same in every process.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    SipHasher13::new().hash(bytes)
}
