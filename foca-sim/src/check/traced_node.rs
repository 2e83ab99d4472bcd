//! A protocol instance instrumented for the checkers.

use std::collections::VecDeque;
use std::time::Duration;

use foca_core::{Instant, Status};

use super::identity::Id;
use super::mutation::{CheckedFoca, Mutation};
use super::trace::{Ledger, Process, TraceEvent};
use super::wire;
use crate::Machine;

/// A member whose events and datagrams are recorded in the trace. It may also have a bug injected,
/// to test the checkers.
pub(crate) struct TracedNode {
    foca: CheckedFoca,
    process: Process,
    trace: Ledger,
    mutation: Option<Box<dyn Mutation>>,
    /// Offset of the node's clock from network time.
    ahead: Duration,
    /// Outgoing datagrams that the injected bug produced and that have not been sent yet.
    outgoing: VecDeque<(u16, Vec<u8>)>,
    datagrams_in_a_row: usize,
}

/// The node's own state, compared before and after a call to detect identity changes.
#[derive(Clone, Copy)]
struct Snapshot {
    id: Id,
    incarnation: u32,
    is_active: bool,
}

impl TracedNode {
    pub(crate) fn new(
        foca: CheckedFoca,
        process: Process,
        trace: Ledger,
        mutation: Option<Box<dyn Mutation>>,
    ) -> Self {
        Self {
            foca,
            process,
            trace,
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
    pub(crate) fn is_active(&self) -> bool {
        self.foca.status() != Status::Left
    }

    /// Runs `command` on the node and traces the resulting events.
    pub(crate) fn with<R>(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut CheckedFoca, Instant) -> R,
    ) -> R {
        let before = self.snapshot();
        let node_time = self.node_time(now);
        let result = command(&mut self.foca, node_time);
        self.record_events(self.network_time(now), before);
        result
    }

    /// Records a forward jump of the node's clock.
    pub(crate) fn note_jump(&mut self, now: Instant, by: Duration) {
        let process = self.process;
        let at = self.network_time(now);
        self.trace.write(at, TraceEvent::ClockJumped { process });
        self.ahead += by;
    }

    /// Returns the time that the node sees at `now`, which an injected bug may distort.
    fn node_time(&self, now: Instant) -> Instant {
        self.mutation
            .as_ref()
            .map_or(now, |mutation| mutation.clock(now))
    }

    /// Converts the node's local time to network time, which the trace uses.
    fn network_time(&self, now: Instant) -> Instant {
        let ahead = u64::try_from(self.ahead.as_micros()).unwrap_or(u64::MAX);
        Instant::from_micros(now.as_micros().saturating_sub(ahead))
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot {
            id: *self.foca.identity(),
            incarnation: self.foca.incarnation(),
            is_active: self.is_active(),
        }
    }

    fn record_events(&mut self, at: Instant, before: Snapshot) {
        let process = self.process;
        let after = self.snapshot();
        if before.is_active && (after.id != before.id || !after.is_active) {
            let ended = TraceEvent::IdentityReleased {
                process,
                id: before.id,
                incarnation: before.incarnation,
            };
            self.trace.write(at, ended);
        }
        if after.is_active && (after.id != before.id || !before.is_active) {
            let began = TraceEvent::IdentityAcquired {
                process,
                id: after.id,
            };
            self.trace.write(at, began);
        }

        let mut events = 0;
        while let Some(event) = self.foca.poll_event() {
            events += 1;
            let reported = match &mut self.mutation {
                Some(mutation) => mutation.report(event),
                None => vec![event],
            };
            for event in reported {
                self.trace
                    .write(at, TraceEvent::Reported { process, event });
            }
        }
        self.record_drained(at, events, 0);
    }

    /// Traces how many events or datagrams were drained at once.
    fn record_drained(&mut self, at: Instant, events: usize, datagrams: usize) {
        let process = self.process;
        if events + datagrams > 0 {
            let drained = TraceEvent::Drained {
                process,
                events,
                datagrams,
            };
            self.trace.write(at, drained);
        }
    }

    /// Returns the sender if `datagram` is a leave notice that this node should accept.
    fn leave_notice(&self, datagram: &[u8]) -> Option<Id> {
        if !self.trace.is_leave_notice(datagram) {
            return None;
        }
        let (leaver, incarnation) = wire::sender(datagram)?;
        let known = self.foca.member(&leaver.addr)?;
        let is_current = known.id == leaver && known.incarnation <= incarnation;
        (is_current && known.state.is_active()).then_some(leaver)
    }

    fn next_datagram(&mut self, now: Instant, out: &mut [u8]) -> Option<(u16, usize)> {
        let node_time = self.node_time(now);
        let Some(mutation) = &mut self.mutation else {
            let transmit = self.foca.poll_transmit(node_time, out)?;
            return Some((*transmit.to, transmit.len));
        };
        while self.outgoing.is_empty() {
            let transmit = self.foca.poll_transmit(node_time, out)?;
            let to = *transmit.to;
            let len = transmit.len;
            self.outgoing
                .extend(mutation.send(&self.foca, to, &out[..len]));
        }
        let (to, datagram) = self.outgoing.pop_front()?;
        out[..datagram.len()].copy_from_slice(&datagram);
        Some((to, datagram.len()))
    }
}

impl Machine for TracedNode {
    type Addr = u16;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let process = self.process;
        let at = self.network_time(now);
        self.trace.write(at, TraceEvent::Received { process });
        let before = self.snapshot();
        let leave_notice = self.leave_notice(datagram);
        let node_time = self.node_time(now);
        let result = match &mut self.mutation {
            None => self.foca.handle_datagram(node_time, datagram),
            Some(mutation) => {
                mutation.tamper(node_time, &mut self.foca);
                match mutation.receive(&self.foca, datagram) {
                    Some(datagram) => self.foca.handle_datagram(node_time, &datagram),
                    None => Ok(()),
                }
            }
        };
        if let (Some(leaver), Ok(())) = (leave_notice, result) {
            self.trace
                .write(at, TraceEvent::LeaveReceived { process, leaver });
        }
        self.record_events(self.network_time(now), before);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        let before = self.snapshot();
        let node_time = self.node_time(now);
        self.foca.handle_port_unreachable(node_time, datagram);
        self.record_events(self.network_time(now), before);
    }

    fn handle_timeout(&mut self, now: Instant) {
        let before = self.snapshot();
        let node_time = self.node_time(now);
        if let Some(mutation) = &mut self.mutation {
            mutation.tamper(node_time, &mut self.foca);
        }
        self.foca.handle_timeout(node_time);
        self.record_events(self.network_time(now), before);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(u16, usize)> {
        let process = self.process;
        let at = self.network_time(now);
        let Some((to, len)) = self.next_datagram(now, out) else {
            let datagrams = std::mem::take(&mut self.datagrams_in_a_row);
            self.record_drained(at, 0, datagrams);
            return None;
        };
        self.datagrams_in_a_row += 1;
        let datagram = &out[..len];
        let sent = TraceEvent::Sent {
            process,
            bytes: len,
            sender: wire::sender(datagram),
        };
        self.trace.write(at, sent);
        self.trace.capture(to, datagram);
        if self.foca.status() == Status::Left {
            self.trace.mark_leave_notice(datagram);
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
