//! Incoming queries. The response is cached while the sender may retransmit; after that only the number is kept.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Identity, Instant};

use crate::config::{QUESTION_TIME_MAX, QUESTIONS_MAX, QUESTIONS_PER_MEMBER_MAX};
use crate::outbox::Peer;
use crate::query::replay::ReplayFilter;
use crate::wire::query::{Answer, Ask};

/// How long a response stays cached after the timeout of its query.
const LATE_MAX: Duration = Duration::from_secs(10);

/// The name of a query that a peer declines at once, without showing it to its application. Any outcome other than
/// [`AskError::NoAnswer`](crate::AskError::NoAnswer) for an active peer proves a round trip.
pub const PING_QUERY: &str = "\0ping";

/// Shortest time between two searches for questions to forget.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);

/// A question that a member asks this one.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct UserQuestion<I> {
    /// Who asks.
    pub from: I,
    /// What it is about.
    pub name: String,
    /// What else the asking member says.
    pub payload: Vec<u8>,
    /// How long that member still waits for the answer.
    pub within: Duration,
    pub(crate) number: u32,
}

struct Known<I> {
    /// Who asked, and what proves our address there.
    from: Peer<I>,
    /// Then it can be forgotten.
    until: Instant,
    answer: Answer<Box<[u8]>>,
}

pub(crate) struct Heard<I: Identity> {
    /// By the address of the asking member and its number.
    known: BTreeMap<(I::Addr, u32), Known<I>>,
    /// Queries that were removed from `known`.
    pub(crate) expired: ReplayFilter<I::Addr>,
    search_at: Instant,
    /// Questions that nobody has read yet.
    unread: VecDeque<UserQuestion<I>>,
    pub(crate) refused: u64,
    pub(crate) stale: u64,
}

impl<I: Identity> Heard<I> {
    pub(crate) const fn new() -> Self {
        Self {
            known: BTreeMap::new(),
            expired: ReplayFilter::new(),
            search_at: Instant::ZERO,
            unread: VecDeque::new(),
            refused: 0,
            stale: 0,
        }
    }

    /// A question has arrived. Returns whether to say at once what has become of it: it is not the first time, it is a
    /// ping, or there is no room.
    pub(crate) fn hear(&mut self, now: Instant, from: &Peer<I>, ask: Ask<'_>) -> bool {
        let addr = from.id.addr();
        if let Some(known) = self.known.get_mut(&(addr.clone(), ask.number)) {
            known.from = from.clone();
            return true;
        }
        self.forget(now);
        if self.expired.contains(addr, ask.number) {
            // No response: `Again` would tell the sender that the query was never delivered.
            self.stale += 1;
            return false;
        }
        let of_member = (addr.clone(), 0)..=(addr.clone(), u32::MAX);
        let of_member = self.known.range(of_member);
        let open = of_member.filter(|(_, known)| known.answer == Answer::Working);
        let most = self.known.len().max(self.unread.len());
        if most >= QUESTIONS_MAX || open.count() >= QUESTIONS_PER_MEMBER_MAX {
            self.refused += 1;
            return true;
        }
        let within = Duration::from_millis(ask.millis.into()).min(QUESTION_TIME_MAX);
        let is_ping = ask.name == PING_QUERY;
        let known = Known {
            from: from.clone(),
            until: now + within + LATE_MAX,
            answer: match is_ping {
                true => Answer::Nobody,
                false => Answer::Working,
            },
        };
        self.known.insert((addr.clone(), ask.number), known);
        if is_ping {
            return true;
        }
        self.unread.push_back(UserQuestion {
            from: from.id.clone(),
            name: ask.name.into(),
            payload: ask.payload.into(),
            within,
            number: ask.number,
        });
        false
    }

    /// Drops the responses that no sender waits for any more.
    fn forget(&mut self, now: Instant) {
        if self.search_at <= now {
            self.known.retain(|(addr, number), known| {
                let is_live = known.until > now;
                if !is_live {
                    self.expired.insert(addr, *number);
                }
                is_live
            });
            self.search_at = now + SEARCH_PAUSE;
        }
    }

    /// Notes the answer. Returns to whom it goes, unless that member has stopped waiting or has its answer.
    pub(crate) fn answer(
        &mut self,
        question: &UserQuestion<I>,
        answer: Answer<Box<[u8]>>,
    ) -> Option<Peer<I>> {
        let name = (question.from.addr().clone(), question.number);
        let known = self.known.get_mut(&name)?;
        if known.answer != Answer::Working {
            return None;
        }
        known.answer = answer;
        Some(known.from.clone())
    }

    /// What has become of a question.
    pub(crate) fn get(&self, from: &I::Addr, number: u32) -> &Answer<Box<[u8]>> {
        let known = self.known.get(&(from.clone(), number));
        known.map_or(&Answer::Again, |known| &known.answer)
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    pub(crate) fn pop(&mut self, now: Instant) -> Option<UserQuestion<I>> {
        while let Some(mut question) = self.unread.pop_front() {
            let name = (question.from.addr().clone(), question.number);
            let known = self.known.get(&name);
            let left = known.map_or(Duration::ZERO, |known| known.until.duration_since(now));
            if left > LATE_MAX {
                question.within = question.within.min(left - LATE_MAX);
                return Some(question);
            }
        }
        None
    }
}
