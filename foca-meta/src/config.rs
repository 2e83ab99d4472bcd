//! Settings and bounds.

use core::num::NonZeroU32;
use core::time::Duration;

/// Longest metadata of a member, in bytes.
pub const VALUE_BYTES_MAX: usize = u16::MAX as usize;

/// Longest event, in bytes. It must also fit into one datagram.
pub const EVENT_BYTES_MAX: usize = 1_024;

/// Events that a member remembers, to pass them on and to recognise them. More replace the earliest.
pub const EVENTS_MAX: usize = 512;

/// Events of its own that a member can spread at one time.
pub const EVENTS_UNTOLD_MAX: usize = 64;

/// Longest question, with its name, in bytes. It must also fit into one datagram.
pub const QUESTION_BYTES_MAX: usize = 1_024;

/// Longest name of a question, in bytes.
pub const QUESTION_NAME_BYTES_MAX: usize = 64;

/// Longest answer, in bytes. It must also fit into one datagram.
pub const ANSWER_BYTES_MAX: usize = 1_024;

/// Longest time that a member waits for an answer.
pub const QUESTION_TIME_MAX: Duration = Duration::from_secs(600);

/// Questions of its own that a member can have at one time.
pub const ASKED_MAX: usize = 16_384;

/// Questions of others that a member remembers, for as long as they wait for the answer and ten seconds more. Others are
/// told to ask again, which is counted in `questions_refused`.
pub const QUESTIONS_MAX: usize = 4_096;

/// Of these, questions of one other member that have no answer yet.
pub const QUESTIONS_PER_MEMBER_MAX: usize = 32;

/// Size of this layer's datagrams while the path to a peer drops larger ones, which is counted in `mtu_black_holes`.
/// Events, queries and responses cannot be split and may still exceed it.
pub const FALLBACK_DATAGRAM_BYTES: usize = 1_024;

/// Settings of metadata and events. Members may have different ones.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct MetaSettings {
    /// Bytes per second that each member may have to send because metadata changes. 32,768 by default.
    ///
    /// Members whose metadata changes more often wait, each for its turn. What they replace meanwhile is counted in
    /// `changes_coalesced`. After a quiet time a change leaves at once.
    pub spread_bytes_per_second: NonZeroU32,
    /// Bytes per second in answer to members that lack something or have a question, 262,144 by default. Up to one
    /// second's worth may be sent at once. What is not sent is counted in `answers_limited`, and asked for again.
    pub answers_bytes_per_second: NonZeroU32,
    /// Bytes of all metadata and events that a member keeps, 67,108,864 by default. Beyond that new metadata is refused,
    /// which is counted in `values_refused`.
    pub values_bytes_max: usize,
    /// How long an event waits for others that were sent before it, so that all members receive events in the same
    /// order. Zero by default: events are delivered when they arrive.
    ///
    /// An event that arrives later than that is delivered out of order, which is counted in `events_late`.
    pub events_wait: Duration,
}

impl Default for MetaSettings {
    fn default() -> Self {
        const SPREAD: NonZeroU32 = NonZeroU32::new(32 * 1_024).unwrap();
        const ANSWERS: NonZeroU32 = NonZeroU32::new(256 * 1_024).unwrap();
        Self {
            spread_bytes_per_second: SPREAD,
            answers_bytes_per_second: ANSWERS,
            values_bytes_max: 64 << 20,
            events_wait: Duration::ZERO,
        }
    }
}
