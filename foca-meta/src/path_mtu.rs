//! Detection of a path that silently drops large datagrams (an MTU black hole).
//!
//! A request cannot name a size, so the responder adapts. When a peer repeats a request that we answered with a large
//! datagram, we fall back to small ones and probe that peer with datagrams of both sizes. The probes tell a black hole
//! from random loss, after which the fallback ends at once.

use alloc::collections::VecDeque;
use core::time::Duration;

use foca_base::range_sums::Range;
use foca_core::{Identity, Instant};

use crate::config::FALLBACK_DATAGRAM_BYTES;
use crate::outbox::{Letters, Line, Peer};
use crate::store::key::{Name, position};

/// Large responses that are remembered. The loss of an older one goes unnoticed.
const RESPONSES_MAX: usize = 256;

/// Pairs of probes. It is a black hole if no large one is answered, and at least half of the small ones are.
const PROBES: u8 = 12;

/// How long the fallback lasts once a black hole is confirmed.
const FALLBACK_TIME: Duration = Duration::from_secs(600);

/// A probe is a [`Line::Check`], whose response names the position. These two tell the sizes apart.
const SMALL_PROBE: Name = 0xFFFF_FFFC << 32;
const LARGE_PROBE: Name = 0xFFFF_FFFE << 32;

/// The digest of an item, and an offset in it.
pub(crate) type Piece = (u32, usize);

/// Stands for the offset in a [`Piece`] that is the listing for a peer with this root digest.
const LISTING: usize = usize::MAX;

enum State<I> {
    Normal,
    Probing {
        peer: Peer<I>,
        sent: u8,
        small_answered: u8,
    },
    BlackHole,
}

pub(crate) struct PathMtu<I: Identity> {
    state: State<I>,
    /// When the next probes leave, or the fallback ends.
    pub(crate) due: Instant,
    /// The receiver and the first piece of recent large responses.
    responses: VecDeque<(I::Addr, Piece)>,
    /// The peer that started the last anti-entropy round, and its root digest.
    last_round: Option<(I::Addr, u32)>,
    /// A black hole that the application has not been told of.
    pub(crate) unreported: Option<I::Addr>,
    pub(crate) black_holes: u64,
}

impl<I: Identity> PathMtu<I> {
    pub(crate) const fn new() -> Self {
        Self {
            state: State::Normal,
            due: Instant::MAX,
            responses: VecDeque::new(),
            last_round: None,
            unreported: None,
            black_holes: 0,
        }
    }

    /// By how many bytes a datagram that could have `room` bytes has to be shortened.
    pub(crate) const fn excess(&self, room: usize) -> usize {
        match self.state {
            State::Normal => 0,
            State::Probing { .. } | State::BlackHole => {
                room.saturating_sub(FALLBACK_DATAGRAM_BYTES)
            }
        }
    }

    pub(crate) fn on_response(&mut self, to: &I::Addr, piece: Piece, len: usize) {
        if len <= FALLBACK_DATAGRAM_BYTES {
            return;
        }
        if self.responses.len() == RESPONSES_MAX {
            self.responses.pop_front();
        }
        self.responses.push_back((to.clone(), piece));
    }

    /// A peer starts an anti-entropy round. If its digest is unchanged, our last listing has taught it nothing.
    pub(crate) fn on_round(&mut self, now: Instant, from: &Peer<I>, root_digest: u32) {
        self.on_request(now, from, (root_digest, LISTING));
        self.last_round = Some((from.id.addr().clone(), root_digest));
    }

    /// We have listed items that a peer lacks.
    pub(crate) fn on_listing_sent(&mut self, to: &I::Addr, len: usize) {
        let is_large = len > FALLBACK_DATAGRAM_BYTES;
        if let Some((_, digest)) = self.last_round.take_if(|(peer, _)| is_large && peer == to) {
            self.on_response(to, (digest, LISTING), len);
        }
    }

    pub(crate) fn on_request(&mut self, now: Instant, from: &Peer<I>, piece: Piece) {
        // Probes would exceed the amplification limit of an unverified peer.
        if !matches!(self.state, State::Normal) || from.is_limited() {
            return;
        }
        let mut responses = self.responses.iter();
        if responses.any(|(to, sent)| *sent == piece && to == from.id.addr()) {
            self.state = State::Probing {
                peer: from.clone(),
                sent: 0,
                small_answered: 0,
            };
            self.due = now;
        }
    }

    /// A peer has listed a range, perhaps in response to a probe.
    pub(crate) fn on_listing(&mut self, from: &I, range: Range) {
        let State::Probing {
            peer,
            small_answered,
            ..
        } = &mut self.state
        else {
            return;
        };
        if peer.id != *from || range.first != range.last {
            return;
        }
        if range.first == position(SMALL_PROBE) {
            *small_answered = small_answered.saturating_add(1);
        } else if range.first == position(LARGE_PROBE) {
            self.reset();
        }
    }

    pub(crate) fn handle_timeout(
        &mut self,
        now: Instant,
        interval: Duration,
        letters: &mut Letters<I>,
    ) {
        if now < self.due {
            return;
        }
        match &mut self.state {
            State::Probing { peer, sent, .. } if *sent < PROBES => {
                *sent += 1;
                letters.push(peer, Line::Check(SMALL_PROBE));
                letters.push(peer, Line::PaddedCheck(LARGE_PROBE));
                self.due = now + interval;
            }
            State::Probing {
                peer,
                small_answered,
                ..
            } if *small_answered >= PROBES / 2 => {
                self.unreported = Some(peer.id.addr().clone());
                self.black_holes += 1;
                self.state = State::BlackHole;
                self.due = now + FALLBACK_TIME;
            }
            State::Normal | State::Probing { .. } | State::BlackHole => self.reset(),
        }
    }

    pub(crate) fn reset(&mut self) {
        self.state = State::Normal;
        self.due = Instant::MAX;
    }
}
