//! A protocol instance instrumented for the checkers.

use std::collections::VecDeque;
use std::time::Duration;

use foca_core::{Instant, Status};

use super::identity::Id;
use super::mutation::{CheckedFoca, Mutation};
use super::trace::{Happening, Ledger, Process};
use super::wire;
use crate::Machine;

/// Wraps a member to trace its events and datagrams and to apply an optional mutation.
pub(crate) struct Subject {
    foca: CheckedFoca,
    process: Process,
    ledger: Ledger,
    mutation: Option<Box<dyn Mutation>>,
    /// Offset of the node's clock from network time.
    ahead: Duration,
    /// Datagrams produced by the mutation and not yet sent.
    outgoing: VecDeque<(u16, Vec<u8>)>,
    datagrams_in_a_row: usize,
}

impl Subject {
    pub(crate) fn new(
        foca: CheckedFoca,
        process: Process,
        ledger: Ledger,
        mutation: Option<Box<dyn Mutation>>,
    ) -> Self {
        Self {
            foca,
            process,
            ledger,
            mutation,
            ahead: Duration::ZERO,
            outgoing: VecDeque::new(),
            datagrams_in_a_row: 0,
        }
    }

    pub(crate) const fn foca(&self) -> &CheckedFoca {
        &self.foca
    }

    pub(crate) const fn process(&self) -> Process {
        self.process
    }

    /// Returns whether the node is still in the cluster, that is, has not left.
    pub(crate) fn takes_part(&self) -> bool {
        self.foca.status() != Status::Left
    }

    /// Runs `command` on the node and traces the resulting events.
    pub(crate) fn with<R>(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut CheckedFoca, Instant) -> R,
    ) -> R {
        let was = self.standing();
        let told = self.told(now);
        let result = command(&mut self.foca, told);
        self.write_down(self.at(now), was);
        result
    }

    /// Records a forward jump of the node's clock.
    pub(crate) fn note_jump(&mut self, now: Instant, by: Duration) {
        let (process, at) = (self.process, self.at(now));
        self.ledger.write(at, Happening::Jumped { process });
        self.ahead += by;
    }

    /// Returns `now` as distorted by the mutation, if any.
    fn told(&self, now: Instant) -> Instant {
        self.mutation.as_ref().map_or(now, |it| it.clock(now))
    }

    /// Converts the node's local time to network time, which the trace uses.
    fn at(&self, now: Instant) -> Instant {
        let ahead = u64::try_from(self.ahead.as_micros()).unwrap_or(u64::MAX);
        Instant::from_micros(now.as_micros().saturating_sub(ahead))
    }

    fn standing(&self) -> (Id, u32, bool) {
        let foca = &self.foca;
        (*foca.identity(), foca.incarnation(), self.takes_part())
    }

    fn write_down(&mut self, at: Instant, (id, incarnation, took_part): (Id, u32, bool)) {
        let process = self.process;
        let (next, _, takes_part) = self.standing();
        if took_part && (next != id || !takes_part) {
            let ended = Happening::Ended {
                process,
                id,
                incarnation,
            };
            self.ledger.write(at, ended);
        }
        if takes_part && (next != id || !took_part) {
            let began = Happening::Began { process, id: next };
            self.ledger.write(at, began);
        }
        let mut events = 0;
        while let Some(event) = self.foca.poll_event() {
            events += 1;
            let reported = match &mut self.mutation {
                Some(mutation) => mutation.report(event),
                None => vec![event],
            };
            for event in reported {
                self.ledger
                    .write(at, Happening::Reported { process, event });
            }
        }
        self.note_fetched(at, events, 0);
    }

    /// Traces how many events or datagrams were drained at once.
    fn note_fetched(&mut self, at: Instant, events: usize, datagrams: usize) {
        let process = self.process;
        if events + datagrams > 0 {
            let fetched = Happening::Fetched {
                process,
                events,
                datagrams,
            };
            self.ledger.write(at, fetched);
        }
    }

    /// Returns the sender if `datagram` is a leave notice that this node should accept.
    fn goodbye(&self, datagram: &[u8]) -> Option<Id> {
        if !self.ledger.is_goodbye(datagram) {
            return None;
        }
        let (of, incarnation) = wire::sender(datagram)?;
        let known = self.foca.member(&of.addr)?;
        let believed = known.id == of && known.incarnation <= incarnation;
        (believed && known.state.is_active()).then_some(of)
    }

    fn next_datagram(&mut self, now: Instant, out: &mut [u8]) -> Option<(u16, usize)> {
        let told = self.told(now);
        let Some(mutation) = &mut self.mutation else {
            let transmit = self.foca.poll_transmit(told, out)?;
            return Some((*transmit.to, transmit.len));
        };
        while self.outgoing.is_empty() {
            let transmit = self.foca.poll_transmit(told, out)?;
            let (to, len) = (*transmit.to, transmit.len);
            self.outgoing
                .extend(mutation.send(&self.foca, to, &out[..len]));
        }
        let (to, datagram) = self.outgoing.pop_front()?;
        out[..datagram.len()].copy_from_slice(&datagram);
        Some((to, datagram.len()))
    }
}

impl Machine for Subject {
    type Addr = u16;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let (process, at) = (self.process, self.at(now));
        self.ledger.write(at, Happening::Received { process });
        let was = self.standing();
        let goodbye = self.goodbye(datagram);
        let told = self.told(now);
        let result = match &mut self.mutation {
            None => self.foca.handle_datagram(told, datagram),
            Some(mutation) => {
                mutation.tamper(told, &mut self.foca);
                match mutation.receive(&self.foca, datagram) {
                    Some(datagram) => self.foca.handle_datagram(told, &datagram),
                    None => Ok(()),
                }
            }
        };
        if let (Some(of), Ok(())) = (goodbye, result) {
            self.ledger
                .write(at, Happening::HeardGoodbye { process, of });
        }
        self.write_down(self.at(now), was);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        let was = self.standing();
        let told = self.told(now);
        self.foca.handle_refused(told, datagram);
        self.write_down(self.at(now), was);
    }

    fn handle_timeout(&mut self, now: Instant) {
        let was = self.standing();
        let told = self.told(now);
        if let Some(mutation) = &mut self.mutation {
            mutation.tamper(told, &mut self.foca);
        }
        self.foca.handle_timeout(told);
        self.write_down(self.at(now), was);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(u16, usize)> {
        let (process, at) = (self.process, self.at(now));
        let Some((to, len)) = self.next_datagram(now, out) else {
            let datagrams = std::mem::take(&mut self.datagrams_in_a_row);
            self.note_fetched(at, 0, datagrams);
            return None;
        };
        self.datagrams_in_a_row += 1;
        let datagram = &out[..len];
        let sent = Happening::Sent {
            process,
            bytes: len,
            says: wire::sender(datagram),
        };
        self.ledger.write(at, sent);
        self.ledger.capture(to, datagram);
        if self.foca.status() == Status::Left {
            self.ledger.note_goodbye(datagram);
        }
        Some((to, len))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let mut deadline = self.foca.poll_timeout()?;
        if let Some(mutation) = &self.mutation {
            deadline = mutation.deadline(deadline)?;
        }
        Some(deadline)
    }
}
