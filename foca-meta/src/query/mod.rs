//! Queries: request/response exchanges between members.

mod backpressure;
mod cache;
pub(crate) mod incoming;
mod numbering;
pub(crate) mod outgoing;
mod pacing;
mod replay;
mod round_robin;

use alloc::boxed::Box;
use alloc::vec::Vec;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::error::QueryError;
use crate::outbox::{Message, Outbox, Peer, Reply};
use crate::query::incoming::{IncomingQueries, UserQuery};
use crate::query::outgoing::OutgoingQueries;
use crate::wire::query::{Query, Response};

/// Both ends of this node's queries. A query to the node itself passes through both.
pub(crate) struct Queries<I: Identity> {
    pub(crate) outgoing: OutgoingQueries<I>,
    pub(crate) incoming: IncomingQueries<I>,
}

impl<I: Identity> Queries<I> {
    pub(crate) fn new(seed: u64, generation: u64, now: Instant) -> Self {
        Self {
            outgoing: OutgoingQueries::new(seed, generation, now),
            incoming: IncomingQueries::new(seed),
        }
    }

    /// Hands a query that this node has sent to itself to the receiving end.
    pub(crate) fn deliver_locally(&mut self, now: Instant, number: u32) {
        if let Some(pending) = self.outgoing.get(number)
            && let query = pending.to_wire(number, pending.millis(now))
            && let Some(reply) = self.incoming.receive(now, &pending.to, query, true)
        {
            let error = match reply {
                Reply::Decline => QueryError::Unanswered,
                Reply::Cached | Reply::Refuse | Reply::Retry => QueryError::Busy,
            };
            self.outgoing.complete(number, Err(error));
        }
    }

    /// Handles a peer's query.
    pub(crate) fn handle_query(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        query: Query<'_>,
        outbox: &mut Outbox<I>,
    ) {
        match self.incoming.receive(now, from, query, false) {
            Some(reply) if reply == Reply::Decline || from.is_unverified() => {
                outbox.push(from, Message::Response(query.number, reply));
            }
            Some(reply) => self.incoming.reply(from.id.addr(), query.number, reply),
            None => {}
        }
    }

    pub(crate) fn respond(
        &mut self,
        query: &UserQuery<I>,
        response: Response<Box<[u8]>>,
        local: &I::Addr,
    ) {
        if query.from.addr() != local {
            self.incoming.respond(query, response);
        } else if self.incoming.remove_local(query) {
            self.outgoing.complete(query.number, outcome(&response));
        }
    }

    /// Handles a peer's response to an outgoing query.
    pub(crate) fn handle_response(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        number: u32,
        response: &Response<&[u8]>,
        outbox: &mut Outbox<I>,
    ) {
        let pending = self.outgoing.get_mut(number);
        let Some(pending) = pending.filter(|pending| pending.to.id == from.id) else {
            return;
        };
        let had_token = pending.to.echo != 0;
        pending.to.echo = from.echo;
        // A request for address validation says nothing about the query's number.
        pending.is_silent &= *response == Response::Retry && !had_token;
        let is_retry = *response == Response::Retry;
        if is_retry && !had_token {
            let millis = pending.millis(now);
            outbox.push(&pending.to, Message::Query { number, millis });
            return;
        }
        self.outgoing.on_response(number, is_retry);
        if matches!(response, Response::Done { .. } | Response::NoHandler) {
            self.outgoing.complete(number, outcome(response));
            self.outgoing.release(now, from.id.addr());
        }
    }

    /// Transmits the queries that are due, and fails those that have timed out.
    pub(crate) fn send_due<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        while let Some(number) = self.outgoing.next_due(now) {
            self.send_query(now, number, outbox, foca);
        }
    }

    /// Transmits a query if its destination is known to support queries. Otherwise holds it back
    /// and asks the peer whether it supports them.
    fn send_query<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        number: u32,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let Some(pending) = self.outgoing.get(number) else {
            return;
        };
        let id = &pending.to.id;
        if !is_active(id, foca) {
            self.outgoing.complete(number, Err(QueryError::Down));
        } else if foca.is_extended(id) == Some(true) {
            let millis = pending.millis(now);
            outbox.push(&pending.to, Message::Query { number, millis });
        } else {
            foca.greet(now, id);
            self.outgoing.held.insert(number);
        }
    }

    /// Transmits or fails the held-back queries whose destination has now shown whether it supports
    /// queries.
    pub(crate) fn send_held<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        for number in core::mem::take(&mut self.outgoing.held) {
            let pending = self.outgoing.get(number);
            match pending.map(|pending| foca.is_extended(&pending.to.id)) {
                Some(Some(true)) => self.send_query(now, number, outbox, foca),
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

pub(crate) fn is_active<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    id: &I,
    foca: &Foca<I, C, B>,
) -> bool {
    let member = foca.member(id.addr());
    member.is_some_and(|member| member.id == *id && member.state.is_active())
}
