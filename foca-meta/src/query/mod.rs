//! Queries: request/response exchanges between members.

pub(crate) mod incoming;
pub(crate) mod outgoing;
mod replay;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::config::{QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, RESPONSE_BYTES_MAX};
use crate::error::QueryError;
use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::query::incoming::UserQuery;
use crate::query::outgoing::Destination;
use crate::wire::builder::fits;
use crate::wire::query::{Query, Response};

/// Queries and responses.
impl<I: Identity> Meta<I> {
    /// Sends a query to a member, which may be this node, and returns the query's number.
    ///
    /// [`poll_response`](Self::poll_response) reports the result under that number. `timeout` is
    /// capped at [`QUERY_TIME_MAX`](crate::QUERY_TIME_MAX).
    ///
    /// # Errors
    ///
    /// See [`QueryError`]. Nothing is sent on error.
    pub fn query<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        to: &I,
        (name, payload): (&str, &[u8]),
        timeout: Duration,
        foca: &mut Foca<I, C, B>,
    ) -> Result<u32, QueryError> {
        self.refresh_identity(now, foca);
        if matches!(foca.status(), Status::Left | Status::Defunct) {
            return Err(QueryError::Stopped);
        }
        let len = name.len() + payload.len();
        if name.len() > QUERY_NAME_BYTES_MAX
            || len > QUERY_BYTES_MAX
            || !fits(len, &[&self.local_id, to], foca)
        {
            return Err(QueryError::TooLong);
        }
        let is_local = *to == self.local_id;
        if !is_local && !is_active(to, foca) {
            return Err(QueryError::Down);
        }
        let destination = if is_local {
            Destination::Local
        } else {
            Destination::Remote
        };
        let number = self
            .outgoing
            .add(now, to, (name, payload), timeout, destination)?;
        if is_local
            && let Some(pending) = self.outgoing.get(number)
            && self.incoming.receive(
                now,
                &pending.to,
                pending.to_wire(number, pending.millis(now)),
            )
        {
            self.outgoing.complete(number, Err(QueryError::Busy));
        }
        self.send_due_queries(now, foca);
        Ok(number)
    }

    /// Cancels a pending outgoing query. It is no longer retransmitted and reports no result.
    pub fn cancel_query(&mut self, number: u32) {
        self.outgoing.cancel(number);
    }

    /// Returns the number and result of the next completed outgoing query.
    #[must_use]
    pub fn poll_response(&mut self) -> Option<(u32, Result<Vec<u8>, QueryError>)> {
        self.outgoing.pop()
    }

    /// Returns whether incoming queries are queued for [`poll_query`](Self::poll_query).
    #[must_use]
    pub fn has_query(&self) -> bool {
        self.incoming.has_unread()
    }

    /// Returns the next incoming query, skipping those that have timed out.
    ///
    /// Pass it to [`respond`](Self::respond) or [`decline`](Self::decline).
    #[must_use]
    pub fn poll_query(&mut self, now: Instant) -> Option<UserQuery<I>> {
        self.incoming.pop(now)
    }

    /// Responds to a query. Only the first response counts.
    ///
    /// A nonzero `code` reports a failure, which the sender sees as [`QueryError::Failed`].
    ///
    /// # Errors
    ///
    /// Returns [`QueryError::TooLong`] if the response is too large. The query then stays open.
    pub fn respond<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        query: &UserQuery<I>,
        code: u8,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), QueryError> {
        let ids = [&self.local_id, &query.from];
        if bytes.len() > RESPONSE_BYTES_MAX || !fits(bytes.len(), &ids, foca) {
            return Err(QueryError::TooLong);
        }
        let bytes = bytes.into();
        self.send_response(query, Response::Done { code, bytes });
        Ok(())
    }

    /// Tells the sender of a query that this node has no handler for it.
    pub fn decline(&mut self, query: &UserQuery<I>) {
        self.send_response(query, Response::NoHandler);
    }

    fn send_response(&mut self, query: &UserQuery<I>, response: Response<Box<[u8]>>) {
        let Some(to) = self.incoming.set_response(query, response) else {
            return;
        };
        let number = query.number;
        if to.id.addr() != self.local_id.addr() {
            return self.outbox.push(&to, Message::Response(number));
        }
        let outcome = outcome(self.incoming.get(to.id.addr(), number));
        self.outgoing.complete(number, outcome);
    }

    /// Handles a query received from a peer.
    pub(crate) fn handle_query(&mut self, now: Instant, from: &Peer<I>, query: Query<'_>) {
        // An unverified sender is told to retry with an address validation token.
        if from.is_unverified() || self.incoming.receive(now, from, query) {
            self.outbox.push(from, Message::Response(query.number));
        }
    }

    /// Handles a peer's response to an outgoing query.
    pub(crate) fn handle_response(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        number: u32,
        response: &Response<&[u8]>,
    ) {
        let pending = self.outgoing.get_mut(number);
        let Some(pending) = pending.filter(|pending| pending.to.id == from.id) else {
            return;
        };
        let had_token = pending.to.echo != 0;
        pending.to.echo = from.echo;
        pending.is_rejected = *response == Response::Retry && had_token;
        match response {
            Response::Done { .. } | Response::NoHandler => {
                self.outgoing.complete(number, outcome(response))
            }
            Response::Retry if !had_token => {
                let message = Message::Query {
                    number,
                    millis: pending.millis(now),
                };
                self.outbox.push(&pending.to, message);
            }
            Response::Retry | Response::Pending => {}
        }
    }

    /// Transmits the queries that are due, and fails those that have timed out.
    pub(crate) fn send_due_queries<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        for number in self.outgoing.take_due(now) {
            self.send_query(now, number, foca);
        }
    }

    /// Transmits a query if its destination is known to support queries. Otherwise holds it back
    /// and asks the peer whether it supports them.
    fn send_query<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        number: u32,
        foca: &mut Foca<I, C, B>,
    ) {
        let Some(pending) = self.outgoing.get(number) else {
            return;
        };
        let id = &pending.to.id;
        if !is_active(id, foca) {
            self.outgoing.complete(number, Err(QueryError::Down));
        } else if foca.is_extended(id) == Some(true) {
            let message = Message::Query {
                number,
                millis: pending.millis(now),
            };
            self.outbox.push(&pending.to, message);
        } else {
            foca.greet(now, id);
            self.outgoing.held.insert(number);
        }
    }

    /// Transmits or fails the held-back queries whose destination has now shown whether it supports
    /// queries.
    pub(crate) fn send_held_queries<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        for number in core::mem::take(&mut self.outgoing.held) {
            let pending = self.outgoing.get(number);
            match pending.map(|pending| foca.is_extended(&pending.to.id)) {
                Some(Some(true)) => self.send_query(now, number, foca),
                Some(Some(false)) => self.outgoing.complete(number, Err(QueryError::TakesNoPart)),
                Some(None) => drop(self.outgoing.held.insert(number)),
                None => {}
            }
        }
    }
}

/// Converts a final response into the result that the caller sees.
fn outcome<B: AsRef<[u8]>>(response: &Response<B>) -> Result<Vec<u8>, QueryError> {
    match response {
        Response::Done { code: 0, bytes } => Ok(bytes.as_ref().into()),
        Response::Done { code, bytes } => Err(QueryError::Failed {
            code: *code,
            text: bytes.as_ref().into(),
        }),
        Response::NoHandler | Response::Pending | Response::Retry => Err(QueryError::Unanswered),
    }
}

fn is_active<I: Identity, C: Codec<I>, B: Broadcasts<I>>(id: &I, foca: &Foca<I, C, B>) -> bool {
    let member = foca.member(id.addr());
    member.is_some_and(|member| member.id == *id && member.state.is_active())
}
