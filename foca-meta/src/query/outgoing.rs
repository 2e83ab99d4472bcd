//! Questions that this node asks others: when each is sent again, and how it ends.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::hash::Hasher as _;
use core::time::Duration;

use foca_core::{Identity, Instant};
use siphasher::sip::SipHasher24;

use crate::config::{ASKED_MAX, QUESTION_TIME_MAX};
use crate::error::AskError;
use crate::outbox::Peer;
use crate::wire::query::Ask;

/// Questions that leave in one [`TURN`]. Others wait for a later one, so that all answers fit into the buffer of a socket.
const QUESTIONS_PER_TURN: u32 = 64;
const TURN: Duration = Duration::from_millis(10);

/// Time until a question is sent again. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A question that has no answer yet.
pub(crate) struct Open<I> {
    /// Who is asked, and what proves our address there.
    pub(crate) to: Peer<I>,
    name: Box<str>,
    payload: Box<[u8]>,
    until: Instant,
    /// When it is sent, again or for the first time.
    due: Instant,
    pause: Duration,
    /// Whether the other member has only said that it did not hear it.
    pub(crate) is_refused: bool,
}

impl<I> Open<I> {
    pub(crate) fn ask(&self, number: u32, millis: u32) -> Ask<'_> {
        Ask {
            number,
            millis,
            name: &self.name,
            payload: &self.payload,
        }
    }

    /// Milliseconds until we stop waiting.
    pub(crate) fn millis(&self, now: Instant) -> u32 {
        self.until.duration_since(now).as_millis() as u32
    }
}

/// How a question ended.
pub(crate) type Outcome = Result<Vec<u8>, AskError>;

pub(crate) struct Asked<I> {
    open: BTreeMap<u32, Open<I>>,
    /// Questions to members of which we do not know yet whether they take part.
    pub(crate) greeted: BTreeSet<u32>,
    ended: VecDeque<(u32, Outcome)>,
    next_number: u32,
    /// Not later than the first `due`.
    next: Instant,
    /// When the latest turn begins, and how many questions it has.
    turn: (Instant, u32),
    pub(crate) repeated: u64,
}

impl<I: Identity> Asked<I> {
    pub(crate) fn new(seed: u64, generation: u64, now: Instant) -> Self {
        // Peers drop numbers that an earlier process used, so a restart needs new ones even if the seed is fixed. The
        // hash also keeps the seed secret.
        let mut start = SipHasher24::new_with_keys(seed, 4);
        start.write(&generation.to_le_bytes());
        start.write(&now.as_micros().to_le_bytes());
        Self {
            open: BTreeMap::new(),
            greeted: BTreeSet::new(),
            ended: VecDeque::new(),
            next_number: start.finish() as u32,
            next: Instant::MAX,
            turn: (Instant::ZERO, 0),
            repeated: 0,
        }
    }

    pub(crate) const fn due(&self) -> Instant {
        self.next
    }

    /// Adds a question. One to ourselves is never sent.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        to: &I,
        (name, payload): (&str, &[u8]),
        within: Duration,
        is_sent: bool,
    ) -> Result<u32, AskError> {
        if self.open.len() + self.ended.len() >= ASKED_MAX {
            return Err(AskError::TooMany);
        }
        let number = self.next_number;
        self.next_number = number.wrapping_add(1);
        let until = now + within.min(QUESTION_TIME_MAX);
        let due = match is_sent {
            true => self.next_turn(now).min(until),
            false => until,
        };
        self.next = self.next.min(due);
        let open = Open {
            to: Peer::unasked(to.clone()),
            name: name.into(),
            payload: payload.into(),
            until,
            due,
            pause: PAUSE_MIN,
            is_refused: false,
        };
        self.open.insert(number, open);
        Ok(number)
    }

    /// When the next question can leave.
    fn next_turn(&mut self, now: Instant) -> Instant {
        let (start, questions) = &mut self.turn;
        if *start + TURN <= now {
            (*start, *questions) = (now, 0);
        } else if *questions == QUESTIONS_PER_TURN {
            (*start, *questions) = (*start + TURN, 0);
        }
        *questions += 1;
        *start
    }

    pub(crate) fn get(&self, number: u32) -> Option<&Open<I>> {
        self.open.get(&number)
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut Open<I>> {
        self.open.get_mut(&number)
    }

    /// Ends the questions whose time is over. Returns those to send now.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<u32> {
        let (mut due, mut over) = (Vec::new(), Vec::new());
        if self.next > now {
            return due;
        }
        for (number, open) in &mut self.open {
            if open.until <= now {
                let why = match open.is_refused {
                    true => AskError::Busy,
                    false => AskError::NoAnswer,
                };
                over.push((*number, why));
            } else if open.due <= now {
                self.repeated += u64::from(open.pause > PAUSE_MIN);
                open.due = (now + open.pause).min(open.until);
                open.pause = (open.pause * 2).min(PAUSE_MAX);
                due.push(*number);
            }
        }
        for (number, why) in over {
            self.end(number, Err(why));
        }
        let next = self.open.values().map(|open| open.due).min();
        self.next = next.unwrap_or(Instant::MAX);
        due
    }

    /// Something happened to the member at this address: its questions are looked at now.
    pub(crate) fn hasten(&mut self, now: Instant, addr: &I::Addr) {
        for open in self.open.values_mut() {
            if open.to.id.addr() == addr {
                open.due = open.due.min(now);
                self.next = self.next.min(now);
            }
        }
    }

    pub(crate) fn end(&mut self, number: u32, outcome: Outcome) {
        if self.forget(number) {
            self.ended.push_back((number, outcome));
        }
    }

    pub(crate) fn end_all(&mut self) {
        for number in core::mem::take(&mut self.open).into_keys() {
            self.ended.push_back((number, Err(AskError::Stopped)));
        }
        self.greeted.clear();
        self.next = Instant::MAX;
    }

    /// Nobody waits for the answer any more. Returns whether there was none yet.
    pub(crate) fn forget(&mut self, number: u32) -> bool {
        self.greeted.remove(&number);
        self.open.remove(&number).is_some()
    }

    pub(crate) fn pop(&mut self) -> Option<(u32, Outcome)> {
        self.ended.pop_front()
    }
}
