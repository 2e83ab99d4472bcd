//! What waits to be sent to single members. It becomes bytes when it leaves, so that the latest version is sent.

use alloc::collections::VecDeque;

use crate::store::key::Name;
use foca_base::range_sums::Range;

/// Lines that can wait. More are dropped, which is counted in `answers_limited`.
const LINES_MAX: usize = 65_536;

/// One thing to say.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Line {
    /// The sum of everything, to begin a comparison.
    Sum,
    /// A wrong sum of everything, so that the peer responds even if it has the same items.
    SyncCheck,
    /// What there is in this range: sums of its parts, or the versions in it.
    Show(Range),
    /// A request to list what the peer holds at the position of this item. It always gets a response.
    Check(Name),
    /// The same in a datagram of its own, padded to the full size.
    PaddedCheck(Name),
    /// We have learnt this.
    Tell(Name),
    /// We have this.
    Have(Name),
    /// Please send this.
    Want { name: Name, offset: usize },
    /// So many more datagrams of this, from `offset` on.
    Send {
        name: Name,
        offset: usize,
        datagrams: u8,
    },
    /// This question of ours, and how many milliseconds we still wait.
    Question(u32, u32),
    /// What has become of this question of theirs.
    Answer(u32),
}

/// Datagrams of a long item that are sent for one request, after the first.
pub(crate) const DATAGRAMS_PER_WANT: u8 = 8;

/// Datagrams that answer a request for an item from `offset` on. The first shows how long it is.
pub(crate) const fn datagrams_from(offset: usize) -> u8 {
    match offset {
        0 => 1,
        _ => DATAGRAMS_PER_WANT,
    }
}

impl Line {
    /// Sends an item, or a part of it.
    pub(crate) const fn send(name: Name, offset: usize) -> Self {
        Self::Send {
            name,
            offset,
            datagrams: datagrams_from(offset),
        }
    }

    /// Whether it is said because another member asked.
    pub(crate) const fn is_answer(self) -> bool {
        matches!(
            self,
            Self::Show(_) | Self::Have(_) | Self::Send { .. } | Self::Answer(_)
        )
    }

    /// Whether early 0.1.0 members would reject the whole datagram for it.
    const fn is_later(self) -> bool {
        matches!(self, Self::Question(..) | Self::Answer(_))
    }
}

/// A member to talk to.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Peer<I> {
    pub(crate) id: I,
    /// The nonce of its datagram that we answer, or 0.
    pub(crate) echo: u32,
    /// The most bytes that it may get.
    pub(crate) room: usize,
}

impl<I> Peer<I> {
    /// Whether it has not proved its address.
    pub(crate) const fn is_limited(&self) -> bool {
        self.room != usize::MAX
    }

    /// A member that has not asked.
    pub(crate) const fn unasked(id: I) -> Self {
        Self {
            id,
            echo: 0,
            room: usize::MAX,
        }
    }
}

pub(crate) struct Letter<I> {
    pub(crate) to: Peer<I>,
    pub(crate) lines: VecDeque<Line>,
}

impl<I> Letter<I> {
    pub(crate) fn is_answer(&self) -> bool {
        self.lines.front().is_some_and(|line| line.is_answer())
    }

    /// Whether this line can be said in the same datagrams.
    fn suits(&self, line: Line) -> bool {
        let is_alike = |other: &Line| {
            (other.is_answer(), other.is_later()) == (line.is_answer(), line.is_later())
        };
        self.to.is_limited() || self.lines.front().is_some_and(is_alike)
    }
}

/// All letters that wait, in the order in which they leave.
pub(crate) struct Letters<I> {
    queue: VecDeque<Letter<I>>,
    lines: usize,
    /// Lines that did not fit.
    pub(crate) dropped: u64,
}

impl<I: Clone + PartialEq> Letters<I> {
    pub(crate) const fn new() -> Self {
        Self {
            queue: VecDeque::new(),
            lines: 0,
            dropped: 0,
        }
    }

    /// Adds a line to the last letter if that is for the same member, or begins another one. Answers have letters of
    /// their own, because they are limited, unless the member may get few bytes in all.
    pub(crate) fn push(&mut self, to: &Peer<I>, line: Line) {
        if self.lines >= LINES_MAX {
            self.dropped += 1;
            return;
        }
        self.lines += 1;
        if let Some(last) = self.queue.back_mut()
            && last.to == *to
            && last.suits(line)
        {
            // If not everything can be said, answers come last.
            let has_answer = last.lines.back().is_some_and(|it| it.is_answer());
            return match has_answer && !line.is_answer() {
                true => last.lines.push_front(line),
                false => last.lines.push_back(line),
            };
        }
        self.queue.push_back(Letter {
            to: to.clone(),
            lines: VecDeque::from([line]),
        });
    }

    pub(crate) fn pop(&mut self) -> Option<Letter<I>> {
        let letter = self.queue.pop_front()?;
        self.lines -= letter.lines.len();
        if self.queue.is_empty() {
            self.queue = VecDeque::new();
        }
        Some(letter)
    }

    /// Puts back what did not fit into one datagram.
    pub(crate) fn put_back(&mut self, letter: Letter<I>) {
        self.lines += letter.lines.len();
        self.queue.push_front(letter);
    }

    pub(crate) fn clear(&mut self) {
        *self = Self {
            dropped: self.dropped,
            ..Self::new()
        };
    }
}
