//! Deprecated names from earlier releases.

use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::config;
use crate::error::QueryError;
use crate::meta::Meta;
use crate::query::incoming::UserQuery;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `QueryError`")]
pub use crate::error::QueryError as AskError;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `UserQuery`")]
pub type UserQuestion<I> = UserQuery<I>;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `QUERY_BYTES_MAX`")]
pub const QUESTION_BYTES_MAX: usize = config::QUERY_BYTES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `QUERY_NAME_BYTES_MAX`")]
pub const QUESTION_NAME_BYTES_MAX: usize = config::QUERY_NAME_BYTES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `QUERY_TIME_MAX`")]
pub const QUESTION_TIME_MAX: Duration = config::QUERY_TIME_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `RESPONSE_BYTES_MAX`")]
pub const ANSWER_BYTES_MAX: usize = config::RESPONSE_BYTES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `OUTGOING_QUERIES_MAX`")]
pub const ASKED_MAX: usize = config::OUTGOING_QUERIES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `INCOMING_QUERIES_MAX`")]
pub const QUESTIONS_MAX: usize = config::INCOMING_QUERIES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `QUERIES_PER_MEMBER_MAX`")]
pub const QUESTIONS_PER_MEMBER_MAX: usize = config::QUERIES_PER_MEMBER_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "renamed to `EVENTS_PENDING_MAX`")]
pub const EVENTS_UNTOLD_MAX: usize = config::EVENTS_PENDING_MAX;

impl<I: Identity> Meta<I> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `query`")]
    pub fn ask<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        to: &I,
        request: (&str, &[u8]),
        timeout: Duration,
        foca: &mut Foca<I, C, B>,
    ) -> Result<u32, QueryError> {
        self.query(now, to, request, timeout, foca)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `cancel_query`")]
    pub fn forget_question(&mut self, number: u32) {
        self.cancel_query(number);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `poll_response`")]
    #[must_use]
    pub fn poll_answer(&mut self) -> Option<(u32, Result<Vec<u8>, QueryError>)> {
        self.poll_response()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `has_query`")]
    #[must_use]
    pub fn has_question(&self) -> bool {
        self.has_query()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `poll_query`")]
    #[must_use]
    pub fn poll_question(&mut self, now: Instant) -> Option<UserQuery<I>> {
        self.poll_query(now)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "renamed to `respond`")]
    pub fn answer<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        query: &UserQuery<I>,
        code: u8,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), QueryError> {
        self.respond(query, code, bytes, foca)
    }
}
