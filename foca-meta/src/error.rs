//! Why metadata, an event or a question was refused.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// Why metadata was refused.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum MetaError {
    /// It is longer than [`VALUE_BYTES_MAX`](crate::VALUE_BYTES_MAX).
    TooLong,
    /// Its type cannot be encoded: see the documentation of `postcard`.
    Encoding,
    /// The node sends on `Wire::Foca2`, which has no room for metadata.
    NeedsNative,
    /// The node does not run any more.
    Stopped,
}

/// Why an event was refused.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum EventError {
    /// It is longer than [`EVENT_BYTES_MAX`](crate::EVENT_BYTES_MAX), or does not fit into a datagram.
    TooLong,
    /// So many earlier events of this node are still being spread: [`EVENTS_UNTOLD_MAX`](crate::EVENTS_UNTOLD_MAX).
    TooMany,
    /// This node is leaving, has left, or was declared down for good.
    Stopped,
    /// Its type cannot be encoded: see the documentation of `postcard`.
    Encoding,
    /// The node sends on `Wire::Foca2`, which has no room for events.
    NeedsNative,
}

/// Why a question has no answer.
#[derive(Clone, Eq, PartialEq)]
#[non_exhaustive]
pub enum AskError {
    /// The question or the answer is longer than 1,024 bytes, the name is longer than 64, or a datagram is too short for
    /// it.
    TooLong,
    /// So many questions of this node wait for an answer: [`ASKED_MAX`](crate::ASKED_MAX).
    TooMany,
    /// The member is not active, or was declared down, left or restarted before it answered.
    Down,
    /// The program of that member takes no part in questions.
    TakesNoPart,
    /// No answer came in time. Perhaps the question was not even heard.
    NoAnswer,
    /// Until the time was over, that member had too many other questions.
    Busy,
    /// Nobody there answers questions of this name.
    Unanswered,
    /// Who answers there has failed.
    Failed {
        /// The exit code of a program, or another number than 0.
        code: u8,
        /// What was said about it.
        text: Vec<u8>,
    },
    /// This node has left, was declared down for good, or does not run any more.
    Stopped,
    /// The node sends on `Wire::Foca2`, which has no room for questions.
    NeedsNative,
}

impl fmt::Display for MetaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLong => "metadata is limited to 65,535 bytes",
            Self::Encoding => "postcard cannot encode metadata of this type",
            Self::NeedsNative => "metadata needs Wire::Native",
            Self::Stopped => "this node does not run any more",
        })
    }
}

impl fmt::Display for EventError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLong => "an event is limited to 1,024 bytes, and has to fit a datagram",
            Self::TooMany => {
                "64 events of this node are still on their way: send the next one later"
            }
            Self::Stopped => "this node does not take part any more",
            Self::Encoding => "postcard cannot encode events of this type",
            Self::NeedsNative => "events need Wire::Native",
        })
    }
}

impl fmt::Display for AskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLong => "questions and answers are limited to 1,024 bytes, names to 64",
            Self::TooMany => "16,384 questions of this node wait for an answer",
            Self::Down => "that member is not active",
            Self::TakesNoPart => "the program of that member takes no part in questions",
            Self::NoAnswer => "no answer in time",
            Self::Busy => "that member has too many other questions",
            Self::Unanswered => "nobody there answers questions of this name",
            Self::Failed { code, text } => {
                let text = String::from_utf8_lossy(text);
                // A peer chose the text, so control and bidirectional characters are escaped.
                let text = text.trim_end().escape_debug();
                return write!(f, "that member failed with code {code}: {text}");
            }
            Self::Stopped => "this node does not take part any more",
            Self::NeedsNative => "questions need Wire::Native",
        })
    }
}

/// Prints the same text as `Display`, for programs that return the error from `main`.
impl fmt::Debug for MetaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Prints the same text as `Display`, for programs that return the error from `main`.
impl fmt::Debug for EventError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Prints the same text as `Display`, for programs that return the error from `main`.
impl fmt::Debug for AskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Events or metadata of a leaving node that may not have reached every member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct FlushError {
    /// The number of events in the flush.
    pub events: usize,
    /// Whether the flush included this node's metadata.
    pub metadata: bool,
    /// Active peers that did not acknowledge all of it. Zero if no peer was reachable.
    pub peers: usize,
}

impl fmt::Display for FlushError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("could not flush ")?;
        match (self.events, self.metadata) {
            (0, _) => f.write_str("metadata")?,
            (events, false) => write!(f, "{events} event(s)")?,
            (events, true) => write!(f, "{events} event(s) and metadata")?,
        }
        match self.peers {
            0 => f.write_str(": no peer is reachable"),
            peers => write!(f, ": no acknowledgement from {peers} peer(s)"),
        }
    }
}

impl core::error::Error for FlushError {}
impl core::error::Error for MetaError {}
impl core::error::Error for AskError {}
impl core::error::Error for EventError {}
