//! Items that this node lacks, and the members that it asks for them.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::meta::Meta;
use crate::outbox::{Line, Peer, datagrams_from};
use crate::store::key::Name;
use crate::wire::entry::Part;

/// Items that can be lacking at one time. More are found by a later comparison.
const PULLS_MAX: usize = 16_384;

/// Datagrams that may come in answer to all open requests: as many as a socket buffer of usual size holds.
const EXPECTED_MAX: usize = 64;

/// While fewer items than this have begun, a first part counts although it comes after its time, as over slow links.
const LATE_MAX: usize = EXPECTED_MAX / 2;

/// Missing items that are asked for one by one. Where many members start together, hardly anybody has what they lack, and
/// comparing takes fewer datagrams.
const MISSED_MAX: usize = 2;

/// How often an item is asked for.
const ATTEMPTS_MAX: u8 = 8;

/// Where a pull stands.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Stage {
    /// Its turn comes at `due`, if the item has not arrived by then.
    Later,
    /// It is in the queue.
    Waiting,
    /// The answer should come before `due`.
    Asked,
}

/// An item that we lack.
pub(crate) struct Pull<I> {
    stage: Stage,
    due: Instant,
    /// Since something arrived last.
    attempts: u8,
    /// Who has it. `None`: perhaps any member.
    from: Option<Peer<I>>,
    /// Whether it was told as news.
    pub(crate) is_news: bool,
    /// The beginning of it, if it takes more than one datagram.
    begun: Option<Begun<I>>,
    /// Datagrams that may come in answer to the open request. What has begun can be replaced before they come.
    expected: usize,
}

/// The beginning of a long item.
struct Begun<I> {
    owner: I,
    version: u32,
    total: usize,
    bytes: Vec<u8>,
    /// How much there was when we asked last.
    asked_from: usize,
}

/// Asks for an item.
pub(crate) struct Request<I> {
    name: Name,
    /// The first byte that is lacking.
    offset: usize,
    /// `None`: any member.
    to: Option<Peer<I>>,
}

pub(crate) struct Pulls<I> {
    all: BTreeMap<Name, Pull<I>>,
    waiting: VecDeque<Name>,
    /// Datagrams that may come in answer to all open requests.
    expected: usize,
    /// Items of which only a part is here.
    begun: usize,
    /// Not later than the first `due`.
    next: Instant,
    pub(crate) repeated: u64,
    pub(crate) dropped: u64,
}

impl<I: Clone + PartialEq> Pulls<I> {
    pub(crate) const fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            waiting: VecDeque::new(),
            expected: 0,
            begun: 0,
            next: Instant::MAX,
            repeated: 0,
            dropped: 0,
        }
    }

    pub(crate) const fn due(&self) -> Instant {
        self.next
    }

    /// A member has an item that we lack.
    pub(crate) fn hear(&mut self, name: Name, from: &Peer<I>, is_news: bool) {
        let Some(pull) = self.all.get_mut(&name) else {
            self.add(name, Some(from.clone()), Instant::MAX, is_news);
            return self.wait(name);
        };
        if pull.from.is_none() {
            pull.from = Some(from.clone());
            // Better than asking any member, which may not even know us.
            if pull.stage != Stage::Waiting {
                pull.is_news = is_news;
                self.wait(name);
            }
        }
    }

    /// Nobody has told us of an item that there should be. We ask somebody at `due`. Returns `false` if so many are
    /// missing that comparing is cheaper.
    pub(crate) fn miss(&mut self, name: Name, due: Instant) -> bool {
        if self.all.contains_key(&name) {
            return true;
        }
        if self.all.len() >= MISSED_MAX {
            return false;
        }
        self.add(name, None, due, true);
        true
    }

    fn add(&mut self, name: Name, from: Option<Peer<I>>, due: Instant, is_news: bool) {
        if self.all.len() >= PULLS_MAX {
            self.dropped += 1;
            return;
        }
        let pull = Pull {
            stage: Stage::Later,
            due,
            attempts: 0,
            from,
            is_news,
            begun: None,
            expected: 0,
        };
        self.all.insert(name, pull);
        self.next = self.next.min(due);
    }

    /// Puts an item into the queue.
    fn wait(&mut self, name: Name) {
        let pull = self.all.get_mut(&name);
        let Some(pull) = pull.filter(|pull| pull.stage != Stage::Waiting) else {
            return;
        };
        pull.stage = Stage::Waiting;
        self.expected -= take(&mut pull.expected);
        // What has begun comes first, so that few items are begun at one time.
        match pull.begun {
            Some(_) => self.waiting.push_front(name),
            None => self.waiting.push_back(name),
        }
        // Items that arrived while they waited are still there.
        if self.waiting.len() > 2 * PULLS_MAX {
            let (all, mut kept) = (&self.all, BTreeSet::new());
            let is_waiting = |pull: &Pull<I>| pull.stage == Stage::Waiting;
            self.waiting
                .retain(|name| all.get(name).is_some_and(is_waiting) && kept.insert(*name));
        }
    }

    /// The next request, if not too many are open. Its answer should come within `answer`.
    pub(crate) fn ask(&mut self, now: Instant, answer: Duration) -> Option<Request<I>> {
        while self.expected < EXPECTED_MAX {
            let name = self.waiting.pop_front()?;
            let Some(pull) = self.all.get_mut(&name) else {
                continue;
            };
            if pull.stage != Stage::Waiting {
                continue;
            }
            pull.attempts += 1;
            (pull.stage, pull.due) = (Stage::Asked, now + answer);
            self.next = self.next.min(pull.due);
            let offset = pull.begun.as_mut().map_or(0, |begun| {
                begun.asked_from = begun.bytes.len();
                begun.asked_from
            });
            pull.expected = datagrams_from(offset).into();
            self.expected += pull.expected;
            return Some(Request {
                name,
                offset,
                to: pull.from.clone(),
            });
        }
        None
    }

    /// An item is here, or nobody needs it.
    pub(crate) fn end(&mut self, name: Name) -> Option<Pull<I>> {
        let mut pull = self.all.remove(&name)?;
        self.expected -= take(&mut pull.expected);
        self.begun -= usize::from(pull.begun.is_some());
        if self.all.is_empty() {
            self.waiting = VecDeque::new();
            self.next = Instant::MAX;
        }
        Some(pull)
    }

    /// There is nobody to ask now. We try again at `due`.
    pub(crate) fn postpone(&mut self, name: Name, due: Instant) {
        let Some(pull) = self.all.get_mut(&name) else {
            return;
        };
        if pull.attempts >= ATTEMPTS_MAX {
            self.dropped += 1;
            self.end(name);
            return;
        }
        self.expected -= take(&mut pull.expected);
        (pull.stage, pull.due) = (Stage::Later, due);
        self.next = self.next.min(due);
    }

    /// Adds a part to what there is. Returns the whole once it is complete.
    pub(crate) fn assemble(
        &mut self,
        name: Name,
        from: &Peer<I>,
        part: Part<'_, I>,
    ) -> Option<Arc<[u8]>> {
        if part.bytes.len() == part.total {
            return Some(part.bytes.into());
        }
        let pull = self.all.get_mut(&name)?;
        if pull.begun.is_none() {
            let is_late = pull.stage != Stage::Asked;
            if is_late && (pull.attempts == 0 || self.begun >= LATE_MAX) {
                return None;
            }
            self.begun += 1;
            if pull.stage == Stage::Waiting {
                // As in `wait`. Its other place in the queue is passed over.
                self.waiting.push_front(name);
            }
        }
        let is_same = |begun: &&mut Begun<I>| {
            begun.owner == part.owner && (begun.version, begun.total) == (part.version, part.total)
        };
        let is_other = pull.begun.as_mut().filter(is_same).is_none();
        if is_other {
            pull.begun = Some(Begun {
                owner: part.owner.clone(),
                version: part.version,
                total: part.total,
                bytes: Vec::new(),
                asked_from: 0,
            });
        }
        let begun = pull.begun.as_mut()?;
        if part.offset == begun.bytes.len() {
            begun.bytes.extend_from_slice(part.bytes);
            pull.attempts = 0;
        }
        if begun.bytes.len() == begun.total {
            return Some(take(&mut begun.bytes).into());
        }
        // The last datagram of an answer, whether or not all before it arrived. Or the first of another version.
        let end = part.offset + part.bytes.len();
        let expected = usize::from(datagrams_from(begun.asked_from));
        let asked = begun.asked_from + part.bytes.len() * expected;
        let is_last = part.offset >= begun.asked_from && end >= asked.min(begun.total);
        if is_last && part.offset < asked || is_other && part.offset > 0 {
            (pull.from, pull.attempts) = (Some(from.clone()), 0);
            self.wait(name);
        }
        None
    }

    /// Asks others for what did not come. Returns whether something was given up.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> bool {
        let dropped = self.dropped;
        let due = self.all.iter().filter(|(_, pull)| pull.due <= now);
        let due: Vec<Name> = due.map(|(name, _)| *name).collect();
        for name in due {
            let Some(pull) = self.all.get_mut(&name) else {
                continue;
            };
            pull.due = Instant::MAX;
            if pull.stage == Stage::Asked {
                if pull.attempts >= ATTEMPTS_MAX {
                    self.dropped += 1;
                    self.end(name);
                    continue;
                }
                self.repeated += 1;
                // The same member once more, then any other. One that has not proved its address gets no more.
                if pull.attempts > 1 || pull.from.as_ref().is_some_and(Peer::is_limited) {
                    pull.from = None;
                }
            }
            self.wait(name);
        }
        let due = self.all.values().map(|pull| pull.due);
        self.next = due.min().unwrap_or(Instant::MAX);
        self.dropped > dropped
    }

    pub(crate) fn clear(&mut self) {
        *self = Self {
            repeated: self.repeated,
            dropped: self.dropped,
            ..Self::new()
        };
    }
}

impl<I: Identity> Meta<I> {
    /// Asks for what is lacking, as far as answers can be received.
    pub(crate) fn pull<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        // Most answers come much sooner than a probe may take.
        let answer = foca.config().probe_rtt / 4;
        while let Some(Request { name, offset, to }) = self.pulls.ask(now, answer) {
            match to.or_else(|| foca.draw_extended().map(Peer::unasked)) {
                Some(to) => self.letters.push(&to, Line::Want { name, offset }),
                None => self.pulls.postpone(name, now + answer),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: Duration = Duration::from_millis(100);

    /// Rule: META-11
    #[test]
    fn few_values_arrive_in_parts_at_one_time() {
        let (mut pulls, from) = (Pulls::new(), Peer::unasked(1));
        let part = Part {
            owner: 1,
            version: 1,
            total: 3,
            offset: 0,
            bytes: b"a",
        };
        let mut now = Instant::ZERO;
        for round in 0..100 {
            for name in 0..1_000 {
                pulls.hear(name, &from, true);
                // First nobody answers, and then there is a part of everything.
                if round > 30 {
                    assert_eq!(pulls.assemble(name, &from, part.clone()), None);
                }
            }
            let begun = pulls.all.values().filter(|pull| pull.begun.is_some());
            assert!(begun.count() <= EXPECTED_MAX + LATE_MAX, "{round}");
            now = now + ANSWER;
            pulls.handle_timeout(now);
            while pulls.ask(now, ANSWER).is_some() {}
        }
    }

    #[test]
    fn late_part_of_what_was_asked_for_counts() {
        let (mut pulls, from) = (Pulls::new(), Peer::unasked(1));
        pulls.hear(7, &from, true);
        let part = |offset, bytes| Part {
            owner: 1,
            version: 1,
            total: 2,
            offset,
            bytes,
        };
        assert_eq!(pulls.assemble(7, &from, part(0, b"a")), None);
        assert_eq!(
            pulls.assemble(7, &from, part(1, b"b")),
            None,
            "not asked for"
        );
        assert!(pulls.ask(Instant::ZERO, ANSWER).is_some());
        pulls.hear(8, &from, true);
        pulls.handle_timeout(Instant::ZERO + ANSWER);
        assert_eq!(pulls.assemble(7, &from, part(0, b"a")), None);
        let next = pulls.ask(Instant::ZERO + ANSWER, ANSWER);
        assert_eq!(next.map(|it| it.name), Some(7), "it has begun");
        let whole = pulls.assemble(7, &from, part(1, b"b"));
        assert_eq!(whole.as_deref(), Some(&b"ab"[..]));
    }

    /// Rule: META-11
    #[test]
    fn queue_is_not_longer_than_what_is_lacking() {
        let (mut pulls, from) = (Pulls::new(), Peer::unasked(1));
        for name in 0..200 {
            pulls.hear(name, &from, true);
        }
        while pulls.ask(Instant::ZERO, ANSWER).is_some() {}
        for _ in 0..3 * PULLS_MAX {
            pulls.hear(999, &from, true);
            pulls.end(999);
        }
        assert!(pulls.waiting.len() <= 2 * PULLS_MAX);
        for name in 0..EXPECTED_MAX as Name {
            pulls.end(name);
        }
        let asked = core::iter::from_fn(|| pulls.ask(Instant::ZERO, ANSWER));
        assert!(asked.map(|it| it.name).eq(64..128));
    }
}
