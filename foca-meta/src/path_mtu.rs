//! Detection of a path that silently drops large datagrams (an MTU black hole).
//!
//! A request cannot specify the size of its response, so the responder adapts. When a peer repeats
//! a request that got a large response, we fall back to small datagrams and send that peer both
//! small and large probes. If a large probe arrives, the loss was random, and we return to
//! full-size datagrams immediately.

use alloc::collections::VecDeque;
use core::time::Duration;

use foca_base::range_sums::Range;
use foca_core::{Identity, Instant};

use crate::config::FALLBACK_DATAGRAM_BYTES;
use crate::outbox::{Message, Outbox, Peer};
use crate::store::key::{Key, position};

/// The number of recent large responses that are remembered in order to detect their loss. The loss
/// of an older one goes unnoticed.
const RESPONSES_MAX: usize = 256;

/// Number of pairs of MTU probes, one small and one large, that test the path to a peer. The path
/// is considered to drop large datagrams if all large probes are lost while at least half of the
/// small ones get a response.
const PROBES: u8 = 12;

/// How long datagrams are kept small once a path is confirmed to drop large ones.
const FALLBACK_TIME: Duration = Duration::from_secs(600);

/// The keys that distinguish small from large MTU probes. A probe is a [`Message::Check`] for one
/// of these keys. The response repeats the key's position in the hash space, which shows the size
/// of the probe that arrived.
const SMALL_PROBE: Key = 0xFFFF_FFFC << 32;
const LARGE_PROBE: Key = 0xFFFF_FFFE << 32;

/// A large response. The digest and offset identify the content of its first message, to recognize
/// that a peer requests it again.
#[derive(PartialEq)]
struct Response<A> {
    to: A,
    digest: u32,
    offset: usize,
}

/// The offset that marks a [`Response`] as one in anti-entropy rather than a fragment of a value.
/// The `digest` field then holds the digest of the peer's whole store.
const LISTING: usize = usize::MAX;

/// The progress of testing the path to a peer with MTU probes.
struct Probing<I> {
    peer: Peer<I>,
    sent: u8,
    small_answered: u8,
}

enum State<I> {
    Normal,
    Probing(Probing<I>),
    BlackHole,
}

pub(crate) struct PathMtu<I: Identity> {
    state: State<I>,
    /// When to send the next MTU probes, or to return to full-size datagrams.
    pub(crate) due: Instant,
    responses: VecDeque<Response<I::Addr>>,
    /// The peer that most recently started an anti-entropy round with us, and the digest of its
    /// store.
    last_round: Option<(I::Addr, u32)>,
    /// A peer whose path drops large datagrams, until it is reported to the application.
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

    /// Returns by how many bytes to shorten a datagram of `room` bytes. This is zero unless a path
    /// is suspected or known to drop large datagrams.
    pub(crate) const fn excess(&self, room: usize) -> usize {
        match self.state {
            State::Normal => 0,
            State::Probing(_) | State::BlackHole => room.saturating_sub(FALLBACK_DATAGRAM_BYTES),
        }
    }

    pub(crate) fn on_response(&mut self, to: &I::Addr, digest: u32, offset: usize, len: usize) {
        if len <= FALLBACK_DATAGRAM_BYTES {
            return;
        }
        if self.responses.len() == RESPONSES_MAX {
            self.responses.pop_front();
        }
        let to = to.clone();
        self.responses.push_back(Response { to, digest, offset });
    }

    /// Handles the start of a peer's anti-entropy round. If the digest of the peer's store is
    /// unchanged, our response to its previous round was probably lost.
    pub(crate) fn on_round(&mut self, now: Instant, from: &Peer<I>, root_digest: u32) {
        self.on_request(now, from, root_digest, LISTING);
        self.last_round = Some((from.id.addr().clone(), root_digest));
    }

    /// Records an anti-entropy response sent to a peer, so that its loss can be detected.
    pub(crate) fn on_listing_sent(&mut self, to: &I::Addr, len: usize) {
        let is_large = len > FALLBACK_DATAGRAM_BYTES;
        if let Some((_, digest)) = self.last_round.take_if(|(peer, _)| is_large && peer == to) {
            self.on_response(to, digest, LISTING, len);
        }
    }

    pub(crate) fn on_request(&mut self, now: Instant, from: &Peer<I>, digest: u32, offset: usize) {
        // Probes would exceed the amplification limit of an unverified peer.
        if !matches!(self.state, State::Normal) || from.is_unverified() {
            return;
        }
        let to = from.id.addr().clone();
        if self.responses.contains(&Response { to, digest, offset }) {
            self.state = State::Probing(Probing {
                peer: from.clone(),
                sent: 0,
                small_answered: 0,
            });
            self.due = now;
        }
    }

    /// Handles a peer's listing of a hash range, which may be the response to an MTU probe.
    pub(crate) fn on_listing(&mut self, from: &I, range: Range) {
        let State::Probing(probing) = &mut self.state else {
            return;
        };
        if probing.peer.id != *from || range.first != range.last {
            return;
        }
        if range.first == position(SMALL_PROBE) {
            probing.small_answered = probing.small_answered.saturating_add(1);
        } else if range.first == position(LARGE_PROBE) {
            self.reset();
        }
    }

    pub(crate) fn handle_timeout(
        &mut self,
        now: Instant,
        interval: Duration,
        outbox: &mut Outbox<I>,
    ) {
        if now < self.due {
            return;
        }
        match &mut self.state {
            State::Probing(probing) if probing.sent < PROBES => {
                probing.sent += 1;
                outbox.push(&probing.peer, Message::Check(SMALL_PROBE));
                outbox.push(&probing.peer, Message::PaddedCheck(LARGE_PROBE));
                // Back off while small probes get no response either, because the link may be full.
                let unanswered = probing.sent.saturating_sub(probing.small_answered).max(1);
                self.due = now + interval.saturating_mul(unanswered.into());
            }
            State::Probing(probing) if probing.small_answered >= PROBES / 2 => {
                self.unreported = Some(probing.peer.id.addr().clone());
                self.black_holes += 1;
                self.state = State::BlackHole;
                self.due = now + FALLBACK_TIME;
            }
            State::Normal | State::Probing(_) | State::BlackHole => self.reset(),
        }
    }

    pub(crate) fn reset(&mut self) {
        self.state = State::Normal;
        self.due = Instant::MAX;
    }
}
