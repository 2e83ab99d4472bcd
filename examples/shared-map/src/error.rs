// SPDX-License-Identifier: CC0-1.0
//! The map's error type.

/// The reason why an operation on a [`Map`](crate::Map) failed.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Error {
    /// See [`ENTRY_BYTES_MAX`](crate::ENTRY_BYTES_MAX).
    #[error("a key and its value are limited to 256 KiB")]
    TooLong,
    /// See [`Settings::bytes_max`](crate::Settings::bytes_max).
    #[error("the map has reached its size limit")]
    Full,
    /// A snapshot or message cannot be decoded.
    #[error("the data is damaged")]
    Damaged,
    /// A snapshot or message starts with another version.
    #[error("the data has the unknown version {0}")]
    Version(u8),
    /// This member is the first, or is cut off from the others.
    #[error("no peer with the map could be reached, so entries may be missing")]
    Isolated,
    /// See [`Map::flush`](crate::Map::flush).
    #[error("no peer has taken this member's latest writes")]
    Undelivered,
    /// The node has stopped, or the map's task was dropped.
    #[error("the map has stopped")]
    Stopped,
}
