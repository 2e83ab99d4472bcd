//! A shared log of the membership events of all nodes.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use foca_core::{Broadcasts, Codec, Event, Foca, Identity, Instant};

use crate::Machine;

/// A membership event, with its time and the node that reported it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Entry<I: Identity> {
    /// Time of the event, on the clock of the node that reported it.
    pub at: Instant,
    /// Address of the node that reported the event.
    pub observer: I::Addr,
    /// The reported membership event.
    pub event: Event<I>,
}

/// A chronological log of the membership events of a network's nodes. Clones share the log.
#[derive(Debug)]
#[doc(alias("EventLog"))]
pub struct Journal<I: Identity>(Rc<RefCell<Vec<Entry<I>>>>);

impl<I: Identity> Journal<I> {
    /// Creates an empty journal.
    #[must_use]
    pub fn new() -> Self {
        Self(Rc::default())
    }

    /// Removes and returns all entries.
    #[must_use]
    pub fn take(&self) -> Vec<Entry<I>> {
        self.0.take()
    }

    /// Wraps a node so that its events are recorded in this journal.
    #[must_use]
    pub fn watch<C: Codec<I>, B: Broadcasts<I>>(&self, foca: Foca<I, C, B>) -> Watched<I, C, B> {
        Watched {
            foca,
            journal: self.clone(),
        }
    }
}

impl<I: Identity> Clone for Journal<I> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<I: Identity> Default for Journal<I> {
    fn default() -> Self {
        Self::new()
    }
}

/// A node that records its events in a [`Journal`] as they occur.
#[doc(alias("Recorded"))]
pub struct Watched<I: Identity, C: Codec<I>, B: Broadcasts<I>> {
    foca: Foca<I, C, B>,
    journal: Journal<I>,
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Watched<I, C, B> {
    /// Returns the wrapped node.
    #[must_use]
    pub const fn foca(&self) -> &Foca<I, C, B> {
        &self.foca
    }

    /// Runs `command` on the node and records the resulting events.
    pub fn with<R>(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut Foca<I, C, B>, Instant) -> R,
    ) -> R {
        let result = command(&mut self.foca, now);
        self.record_events(now);
        result
    }

    fn record_events(&mut self, at: Instant) {
        while let Some(event) = self.foca.poll_event() {
            self.journal.0.borrow_mut().push(Entry {
                at,
                observer: self.foca.identity().addr().clone(),
                event,
            });
        }
    }
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Machine for Watched<I, C, B> {
    type Addr = I::Addr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        // The node counts rejected datagrams itself.
        let _ = self.foca.handle_datagram(now, datagram);
        self.record_events(now);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.foca.handle_port_unreachable(now, datagram);
        self.record_events(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.foca.handle_timeout(now);
        self.record_events(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(I::Addr, usize)> {
        Machine::poll_transmit(&mut self.foca, now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.foca.poll_timeout()
    }
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Watched<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched")
            .field("identity", self.foca.identity())
            .finish_non_exhaustive()
    }
}
