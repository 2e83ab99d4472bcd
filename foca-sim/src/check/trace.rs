//! The event trace that checkers consume.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::hash::{Hash as _, Hasher as _};
use std::rc::Rc;

use foca_core::{Event, Instant};

use super::identity::Id;

/// Identifies one process within a run.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Process {
    /// The address at which the process started.
    pub addr: u16,
    /// A sequence number, unique within the run.
    pub birth: u32,
}

/// An entry in the trace.
#[derive(Clone, Debug)]
pub(crate) enum TraceEvent {
    /// A process took the identity `id` when it started, rejoined, or renewed or changed its
    /// identity.
    IdentityAcquired { process: Process, id: Id },
    /// A process gave up the identity `id` when it exited, left, or renewed or changed its
    /// identity. `incarnation` is its final incarnation under `id`.
    IdentityReleased {
        process: Process,
        id: Id,
        incarnation: u32,
    },
    /// The clock of a process jumped ahead.
    ClockJumped { process: Process },
    /// The application issued a command that may send datagrams: leave, broadcast or announce.
    Commanded { process: Process },
    /// A process emitted a membership event.
    Reported { process: Process, event: Event<Id> },
    /// A process sent a datagram. `sender` is the identity and incarnation in its header.
    Sent {
        process: Process,
        bytes: usize,
        sender: Option<(Id, u32)>,
    },
    /// A process received a datagram.
    Received { process: Process },
    /// A process accepted a leave notice from a member that it listed as active.
    LeaveReceived { process: Process, leaver: Id },
    /// A process emptied its queues. Records how many events one call queued, or how many datagrams
    /// were sent in a row, so that the queue limits can be checked.
    Drained {
        process: Process,
        events: usize,
        datagrams: usize,
    },
}

/// The event trace of a run. Clones share the same trace.
#[derive(Clone, Debug, Default)]
pub struct Ledger(Rc<RefCell<Trace>>);

#[derive(Debug, Default)]
struct Trace {
    entries: Vec<(Instant, TraceEvent)>,
    sent: u64,
    captured: VecDeque<(u16, Box<[u8]>)>,
    leave_notices: BTreeSet<u64>,
}

/// Maximum number of sent datagrams that are kept so that a fault can replay them.
const CAPTURED_MAX: usize = 400;

/// One in this many sent datagrams is kept so that a fault can replay it.
const CAPTURED_ONE_IN: u64 = 13;

impl Ledger {
    pub(crate) fn write(&self, at: Instant, entry: TraceEvent) {
        self.0.borrow_mut().entries.push((at, entry));
    }

    pub(crate) fn take(&self) -> Vec<(Instant, TraceEvent)> {
        std::mem::take(&mut self.0.borrow_mut().entries)
    }

    /// Samples a sent datagram for later replay.
    pub(crate) fn capture(&self, to: u16, datagram: &[u8]) {
        let mut trace = self.0.borrow_mut();
        trace.sent += 1;
        if trace.sent.is_multiple_of(CAPTURED_ONE_IN) {
            if trace.captured.len() == CAPTURED_MAX {
                trace.captured.pop_front();
            }
            trace.captured.push_back((to, datagram.into()));
        }
    }

    /// Returns one of the datagrams kept for replay, and its destination. `choice` selects it,
    /// modulo the number of datagrams kept.
    pub(crate) fn captured(&self, choice: u64) -> Option<(u16, Box<[u8]>)> {
        let trace = self.0.borrow();
        let index = choice.checked_rem(trace.captured.len() as u64)?;
        trace.captured.get(usize::try_from(index).ok()?).cloned()
    }

    /// Marks a datagram as a leave notice.
    pub(crate) fn mark_leave_notice(&self, datagram: &[u8]) {
        self.0
            .borrow_mut()
            .leave_notices
            .insert(fingerprint(datagram));
    }

    pub(crate) fn is_leave_notice(&self, datagram: &[u8]) -> bool {
        let trace = self.0.borrow();
        !trace.leave_notices.is_empty() && trace.leave_notices.contains(&fingerprint(datagram))
    }
}

/// Hashes a datagram. The hasher has fixed keys, so the result is reproducible.
fn fingerprint(bytes: &[u8]) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}
