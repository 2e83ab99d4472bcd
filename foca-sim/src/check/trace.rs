//! Records the events of a run in order, for the checkers.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::hash::{Hash as _, Hasher as _};
use std::rc::Rc;

use foca_core::{Event, Instant};

use super::identity::Id;

/// A process: its address and its number in the run.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Process {
    /// Where it runs.
    pub addr: u16,
    /// Number of the process in the run.
    pub birth: u32,
}

/// An event that a checker may check.
#[derive(Clone, Debug)]
pub(crate) enum Happening {
    /// A process took this identity: it started, renewed, changed or returned.
    Began { process: Process, id: Id },
    /// A process gave up this identity: it ended, left, renewed or changed. `incarnation` is its last one.
    Ended {
        process: Process,
        id: Id,
        incarnation: u32,
    },
    /// The clock of a process jumped ahead.
    Jumped { process: Process },
    /// The application made a process send: it left, broadcast or announced.
    Commanded { process: Process },
    /// A process reported an event.
    Reported { process: Process, event: Event<Id> },
    /// A process sent a datagram of this length, with this sender and incarnation.
    Sent {
        process: Process,
        bytes: usize,
        says: Option<(Id, u32)>,
    },
    /// A process received a datagram.
    Received { process: Process },
    /// A process accepted a goodbye of a member that it listed as active.
    HeardGoodbye { process: Process, of: Id },
    /// Events taken after one call, and datagrams taken in a row.
    Fetched {
        process: Process,
        events: usize,
        datagrams: usize,
    },
}

/// The records of a run. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Ledger(Rc<RefCell<Book>>);

#[derive(Debug, Default)]
struct Book {
    happenings: Vec<(Instant, Happening)>,
    sent: u64,
    captured: VecDeque<(u16, Box<[u8]>)>,
    goodbyes: BTreeSet<u64>,
}

/// Number of datagrams kept for replays.
const CAPTURED_MAX: usize = 400;

/// One of this many datagrams is kept.
const CAPTURED_ONE_IN: u64 = 13;

impl Ledger {
    pub(crate) fn write(&self, at: Instant, happening: Happening) {
        self.0.borrow_mut().happenings.push((at, happening));
    }

    pub(crate) fn take(&self) -> Vec<(Instant, Happening)> {
        std::mem::take(&mut self.0.borrow_mut().happenings)
    }

    /// Keeps some of the latest datagrams.
    pub(crate) fn capture(&self, to: u16, datagram: &[u8]) {
        let mut book = self.0.borrow_mut();
        book.sent += 1;
        if book.sent.is_multiple_of(CAPTURED_ONE_IN) {
            if book.captured.len() == CAPTURED_MAX {
                book.captured.pop_front();
            }
            book.captured.push_back((to, datagram.into()));
        }
    }

    /// A captured datagram and its receiver; `choice` may be any number.
    pub(crate) fn captured(&self, choice: u64) -> Option<(u16, Box<[u8]>)> {
        let book = self.0.borrow();
        let index = choice.checked_rem(book.captured.len() as u64)?;
        book.captured.get(usize::try_from(index).ok()?).cloned()
    }

    /// Records a datagram that is a goodbye of its sender.
    pub(crate) fn note_goodbye(&self, datagram: &[u8]) {
        self.0.borrow_mut().goodbyes.insert(fingerprint(datagram));
    }

    pub(crate) fn is_goodbye(&self, datagram: &[u8]) -> bool {
        let book = self.0.borrow();
        !book.goodbyes.is_empty() && book.goodbyes.contains(&fingerprint(datagram))
    }
}

/// The hash is the same in every run: the hasher has fixed keys.
fn fingerprint(bytes: &[u8]) -> u64 {
    let mut hasher = std::hash::DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}
