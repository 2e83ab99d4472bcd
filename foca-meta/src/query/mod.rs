//! Queries: request/response exchanges between members.
//!
//! A query is retransmitted until its timeout, so that a briefly busy peer causes no error. An
//! oversized response is an error, because truncation could go unnoticed.

mod backpressure;
mod cache;
pub(crate) mod incoming;
mod lane;
mod numbering;
pub(crate) mod outgoing;
mod pacing;
mod pending;
mod replay;
mod round_robin;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::config::{QUERY_BACKOFF_MIN, is_reserved};
use crate::error::QueryError;
use crate::outbox::{Message, Outbox, Peer, Reply};
use crate::query::incoming::{IncomingQueries, UserQuery};
use crate::query::outgoing::OutgoingQueries;
use crate::query::pending::State;
use crate::wire::query::{Query, Response};

/// Queries to a suspect are withheld after this many probe periods without a response, because
/// datagrams for a host without power await ARP in the socket's buffer, which all peers share.
/// Without the delay, a false suspicion would cost the queries with short timeouts.
const SUSPICION_PERIODS: u32 = 2;

/// Both ends of this node's queries. A query to the node itself passes through both.
pub(crate) struct Queries<I: Identity> {
    pub(crate) outgoing: OutgoingQueries<I>,
    pub(crate) incoming: IncomingQueries<I>,
    /// The peers that were recently asked whether they support queries, and when to forget them.
    greeted: BTreeSet<I::Addr>,
    greeted_until: Instant,
    /// The suspected peers, and from when their queries are withheld.
    suspects: BTreeMap<I::Addr, Instant>,
}

impl<I: Identity> Queries<I> {
    pub(crate) fn new(seed: u64, generation: u64, now: Instant) -> Self {
        Self {
            outgoing: OutgoingQueries::new(seed, generation, now),
            incoming: IncomingQueries::new(seed),
            greeted: BTreeSet::new(),
            greeted_until: now,
            suspects: BTreeMap::new(),
        }
    }

    /// Releases the queries to a member, and restarts the time until they are withheld if it is
    /// suspected.
    pub(crate) fn refresh_member(
        &mut self,
        now: Instant,
        addr: &I::Addr,
        foca: &Foca<I, impl Codec<I>, impl Broadcasts<I>>,
    ) {
        self.outgoing.release(addr);
        match foca.member(addr).map(|member| member.state) {
            Some(foca_core::State::Suspect) => {
                let from = now + SUSPICION_PERIODS * foca.config().probe_period;
                self.suspects.insert(addr.clone(), from)
            }
            _ => self.suspects.remove(addr),
        };
    }

    /// Hands a query that this node has sent to itself to the receiving end.
    pub(crate) fn deliver_locally(&mut self, now: Instant, id: u32) {
        if let Some((number, pending)) = self.outgoing.on_transmit(now, id)
            && let query = pending.to_wire(number, pending.millis(now))
            && let Some(reply) = self.incoming.receive(now, &pending.to, query, true)
        {
            let error = match reply {
                Reply::Decline => QueryError::Unanswered,
                Reply::Cached | Reply::Refuse | Reply::Retry => QueryError::Busy,
            };
            self.outgoing.complete(id, Err(error));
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
        } else if self.incoming.remove_local(query)
            && let Some(pending) = self.outgoing.by_number(query.number)
        {
            let id = pending.ticket.id;
            self.outgoing.complete(id, outcome(&response));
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
        foca: &Foca<I, impl Codec<I>, impl Broadcasts<I>>,
    ) {
        // Under heavy loss, a refutation can take long to arrive from a peer that still responds.
        if self.suspects.contains_key(from.id.addr()) {
            self.refresh_member(now, from.id.addr(), foca);
        }
        let pending = self.outgoing.by_number(number);
        let Some(pending) = pending.filter(|pending| pending.to.id == from.id) else {
            return;
        };
        let (id, millis) = (pending.ticket.id, pending.millis(now));
        // Unless the peer is known to be busy, it may only want this node to verify its address.
        let lacks_token = pending.to.echo == 0 && !self.outgoing.is_busy(&from.id, &pending.name);
        let Some(to) = self.outgoing.set_token(id, from.echo) else {
            return;
        };
        match response {
            Response::Retry if lacks_token => outbox.push(to, Message::Query { number, millis }),
            Response::Retry => self.outgoing.on_status(id, State::Refused),
            Response::Pending => self.outgoing.on_status(id, State::Accepted),
            Response::Done { .. } | Response::NoHandler => {
                self.outgoing.on_result(now, id, outcome(response));
            }
        }
    }

    /// Transmits the queries that are due, and fails those that have timed out.
    pub(crate) fn send_due<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        while let Some(id) = self.outgoing.next_due(now) {
            self.send_query(now, id, outbox, foca);
        }
    }

    /// Transmits a query if its destination is known to support queries. Otherwise holds it back
    /// and asks the peer whether it supports them.
    fn send_query<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        id: u32,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let Some(pending) = self.outgoing.get(id) else {
            return;
        };
        let peer = &pending.to.id;
        let withheld_from = self.suspects.get(peer.addr());
        if !is_active(peer, foca) {
            self.outgoing.complete(id, Err(QueryError::Down));
        } else if withheld_from.is_some_and(|from| *from <= now) && !is_reserved(&pending.name) {
            self.outgoing.withhold(id);
        } else if foca.is_extended(peer) != Some(true) {
            self.greet(now, &peer.clone(), foca);
            self.outgoing.hold(id);
        } else if let Some((number, pending)) = self.outgoing.on_transmit(now, id) {
            let millis = pending.millis(now);
            outbox.push(&pending.to, Message::Query { number, millis });
        }
    }

    /// Asks a peer whether it supports queries, unless such a request is under way. One for each
    /// query of a burst would use up the core's replies to that peer, which then suspects this node.
    fn greet(
        &mut self,
        now: Instant,
        peer: &I,
        foca: &mut Foca<I, impl Codec<I>, impl Broadcasts<I>>,
    ) {
        if self.greeted_until <= now {
            self.greeted.clear();
            self.greeted_until = now + QUERY_BACKOFF_MIN;
        }
        let is_first = self.greeted.insert(peer.addr().clone());
        if is_first || foca.is_extended(peer).is_some() {
            foca.greet(now, peer);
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
        for id in self.outgoing.held.clone() {
            let pending = self.outgoing.get(id);
            match pending.and_then(|pending| foca.is_extended(&pending.to.id)) {
                Some(true) => self.send_query(now, id, outbox, foca),
                Some(false) => self.outgoing.complete(id, Err(QueryError::TakesNoPart)),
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
