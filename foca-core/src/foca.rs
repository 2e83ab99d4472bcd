//! The public interface of a node.

use alloc::boxed::Box;
use core::cell::Cell;

use crate::broadcast::Accepted;
use crate::detector::sent_datagrams::SentDatagrams;
use crate::engine::machine::Machine;
use crate::error::Unsent;
use crate::log::trace;
use crate::membership::update_source::Source;
use crate::wire::accuser::Accuser;
use crate::{
    Accept, AnnounceError, BroadcastError, Broadcasts, Codec, Config, ConfigError, Envelope, Event,
    Identity, IdentityError, Instant, MAGIC, Member, NoBroadcasts, Opened, Pace, Reject, Stats,
    Status, Timer, Wire,
};

/// What a new node needs.
pub struct Setup<I: Identity, C: Codec<I>, B: Broadcasts<I> = NoBroadcasts> {
    /// The identity of this node.
    pub identity: I,
    /// The settings.
    pub config: Config,
    /// The encoding of identities. All members must have the same.
    pub codec: C,
    /// The policy for custom broadcasts, or [`NoBroadcasts`].
    pub broadcasts: B,
    /// Seals and checks `Wire::Native` datagrams.
    pub envelope: Box<dyn Envelope>,
    /// Seed of all random choices: equal seeds and equal inputs give equal outputs.
    ///
    /// It must differ between nodes and be unpredictable to outsiders. Address tokens and probe numbers are derived
    /// from it, and they prove that a member receives at its address.
    pub seed: u64,
}

/// A datagram to send. Its bytes are in the caller's buffer.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[must_use]
pub struct Transmit<'a, A> {
    /// The address to send it to.
    pub to: &'a A,
    /// Its length in bytes, from the start of the buffer.
    pub len: usize,
}

/// A member of a cluster, as a state machine without input or output of its own ("sans I/O").
///
/// # How to drive it
///
/// 1. **Input**: pass every received datagram to [`handle_datagram`](Self::handle_datagram). Call
///    [`handle_timeout`](Self::handle_timeout) at the time that [`poll_timeout`](Self::poll_timeout) returns. Read
///    the socket first: an answer that has arrived must be handled before its time-out.
/// 2. **Commands**: call [`announce`](Self::announce), [`leave`](Self::leave) and the other methods with a `now` at
///    any time.
/// 3. **Output**: afterwards, call [`poll_transmit`](Self::poll_transmit) until it returns `None` or the socket is
///    full. Then call [`poll_event`](Self::poll_event) until it returns `None`. Then set a timer for
///    [`poll_timeout`](Self::poll_timeout).
///
/// Methods that take `&self` change nothing.
///
/// `now` must not go backwards; an earlier moment than the last one counts as the last one. Equal seeds and equal calls
/// give equal results with the same version of this crate.
///
/// [`poll_transmit`](Self::poll_transmit) assembles each datagram when it is called, so it carries the latest
/// membership updates. The clock of a probe starts when its `Ping` is returned. If the socket does not take a
/// datagram, call [`handle_unsent`](Self::handle_unsent).
// In this order: what every input looks at lies next to the same of the machine.
#[repr(C)]
pub struct Foca<I: Identity, C: Codec<I>, B: Broadcasts<I> = NoBroadcasts> {
    /// The latest `now`.
    latest: Instant,
    /// The result of `poll_timeout`, cached until the next change, because callers ask more than once.
    next: Cell<Option<Option<Instant>>>,
    /// The receiver of the last datagram from `poll_transmit`, whose address [`Transmit`] borrows.
    receiver: Option<I>,
    /// The program chooses it. Programs on `foca-runtime` leave that to its `secrets/wrapping.rs`.
    envelope: Box<dyn Envelope>,
    pub(crate) machine: Box<Machine<(I, C, B)>>,
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Foca<I, C, B> {
    /// Creates a node that knows no other member.
    ///
    /// # Errors
    ///
    /// [`ConfigError::DatagramTooSmallForIdentity`] if `datagram_bytes_max` is too small for the identity, and
    /// [`ConfigError::Unsealed`] if the envelope does not allow the wire.
    pub fn new(setup: Setup<I, C, B>, now: Instant) -> Result<Self, ConfigError> {
        let Setup {
            identity,
            config,
            codec,
            broadcasts: policy,
            envelope,
            seed,
        } = setup;
        check_wire(&*envelope, &config)?;
        let envelope_bytes = (envelope.prefix_bytes(), envelope.suffix_bytes());
        let mut machine = Machine::new(identity, config, codec, policy, seed, envelope_bytes);
        if !machine.addressing.fits(&machine.config, machine.local.id()) {
            return Err(ConfigError::DatagramTooSmallForIdentity);
        }
        machine.build_view();
        Ok(Self {
            machine,
            envelope,
            latest: now,
            next: Cell::new(None),
            receiver: None,
        })
    }

    /// Handles a received datagram.
    ///
    /// # Errors
    ///
    /// The reason if the datagram was rejected. Then nothing has changed but the counter of that reason.
    pub fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) -> Result<(), Reject> {
        let now = self.advance(now);
        self.machine.local.start_datagram();
        let result = self.open_and_handle(now, datagram);
        self.machine.local.end_datagram();
        if let Err(reject) = result {
            trace!(%reject, bytes = datagram.len(), "rejected");
            self.machine.stats.datagrams_rejected.count(reject);
        }
        result
    }

    /// Does what is due at `now`. Does nothing if it is called early.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self
            .poll_timeout()
            .is_some_and(|due| due <= self.latest.max(now))
        {
            let now = self.advance(now);
            self.machine.handle_timeout(now);
        }
    }

    /// Reports that the last datagram from [`poll_transmit`](Self::poll_transmit) was not sent.
    ///
    /// With [`Unsent::Blocked`] the clock of its probe stops until [`handle_sent`](Self::handle_sent). Do not call
    /// `poll_transmit` meanwhile. With [`Unsent::Failed`] the missing answer raises no suspicion.
    pub fn handle_unsent(&mut self, now: Instant, why: Unsent) {
        let now = self.advance(now);
        self.machine.on_unsent(now, why);
    }

    /// Reports that the datagram that was [`Unsent::Blocked`] has now been sent, or that the system reports its
    /// receiver as unreachable.
    pub fn handle_sent(&mut self, now: Instant) {
        let now = self.advance(now);
        self.machine.on_sent(now);
    }

    /// Says that [`handle_refused`](Self::handle_refused) will be called. From then on the node remembers its last 64
    /// datagrams, by a few bytes of each.
    pub fn expect_refusals(&mut self) {
        let sent = &mut self.machine.detector.sent;
        sent.get_or_insert_with(SentDatagrams::new);
    }

    /// Reports that the host at its destination refused a datagram: no process listens there (`detector.refusals`).
    ///
    /// `quoted` is the beginning of that datagram, with at least 128 bytes if it has as many. Only what was sent lately
    /// counts, and nothing without [`expect_refusals`](Self::expect_refusals).
    pub fn handle_refused(&mut self, now: Instant, quoted: &[u8]) {
        let now = self.advance(now);
        self.machine.on_refused(now, quoted);
    }

    /// Joins a cluster through the member at this address. [`Event::Joined`] follows when the first member is active.
    ///
    /// # Errors
    ///
    /// See [`AnnounceError`]. Then nothing is sent.
    #[doc(alias = "join")]
    pub fn announce(&mut self, now: Instant, to: &I::Addr) -> Result<(), AnnounceError> {
        let now = self.advance(now);
        self.machine.announce(now, to)
    }

    /// Leaves the cluster gracefully: notifies every active member, and stops probing and responding.
    ///
    /// Drive the node until [`Event::Left`] reports that the goodbye was sent as many times as planned. If you stop
    /// earlier, some members may take the node for failed.
    pub fn leave(&mut self, now: Instant) {
        let now = self.advance(now);
        self.machine.leave(now);
    }

    /// Continues with another identity: a later generation of the present address, or another address.
    ///
    /// This is also how a node returns that has left or is [`Defunct`](Status::Defunct). Then the present identity is
    /// allowed as well.
    ///
    /// # Errors
    ///
    /// See [`IdentityError`]. Then nothing has changed.
    pub fn set_identity(&mut self, now: Instant, next: I) -> Result<(), IdentityError> {
        let now = self.advance(now);
        self.machine.set_identity(now, next)
    }

    /// Replaces all settings, including periods.
    ///
    /// # Errors
    ///
    /// As [`new`](Self::new). Then nothing has changed.
    pub fn set_config(&mut self, now: Instant, config: Config) -> Result<(), ConfigError> {
        check_wire(&*self.envelope, &config)?;
        let now = self.advance(now);
        self.machine.set_config(now, config)
    }

    /// Replaces the envelope, for example by one with other keys. Waiting datagrams leave in the new one.
    ///
    /// # Errors
    ///
    /// As [`new`](Self::new). Then nothing has changed.
    pub fn set_envelope(&mut self, envelope: Box<dyn Envelope>) -> Result<(), ConfigError> {
        check_wire(&*envelope, self.config())?;
        let bytes = (envelope.prefix_bytes(), envelope.suffix_bytes());
        self.machine.set_envelope_bytes(bytes)?;
        self.envelope = envelope;
        Ok(())
    }

    /// Spreads a custom broadcast through the cluster, if the policy returns
    /// [`Verdict::Spread`](crate::Verdict::Spread).
    ///
    /// # Errors
    ///
    /// See [`BroadcastError`]. Then nothing is sent.
    pub fn broadcast(&mut self, now: Instant, item: &[u8]) -> Result<Accepted, BroadcastError> {
        let now = self.advance(now);
        self.machine.broadcast(now, item)
    }

    /// Restores members that this node knew before a restart.
    ///
    /// They are not gossiped, and they do not make a member active that is known to be down. Suspicions start again.
    pub fn restore(&mut self, now: Instant, saved: impl IntoIterator<Item = Member<I>>) {
        let now = self.advance(now);
        self.machine.merge(now, saved, Source::Restored);
    }

    /// Merges members that another node knows, and gossips them further. A member that is down among them is down here at
    /// once.
    pub fn merge(&mut self, now: Instant, foreign: impl IntoIterator<Item = Member<I>>) {
        let now = self.advance(now);
        self.machine
            .merge(now, foreign, Source::Reported(Accuser::UNKNOWN));
    }

    /// Writes the next datagram to `out`, which should have at least `datagram_bytes_max` bytes.
    ///
    /// Returns `None` if there is nothing to send. A datagram that does not fit into `out` is dropped and counted in
    /// `unsendable`.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<Transmit<'_, I::Addr>> {
        if self.machine.outbox.is_empty() {
            self.machine.outbox.give_back();
            return None;
        }
        let now = self.advance(now);
        let (receiver, len) = self.machine.next_datagram(now, out)?;
        Some(self.seal(now, receiver, &mut out[..len]))
    }

    /// The next event, or `None`. Events come in the order in which they happened.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event<I>> {
        self.machine.members.pop_event()
    }

    /// Takes the member that did not answer this node's last failed probe. It need not be suspected: relays may reach it.
    #[must_use]
    pub fn take_silent(&mut self) -> Option<I> {
        self.machine.silent.take()
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next. `None`: not before something else happens.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let look = || self.machine.next_timer().map(|(at, _)| at);
        if let Some(next) = self.next.get() {
            debug_assert_eq!(next, look(), "something changed unnoticed");
            return next;
        }
        let next = look();
        self.next.set(Some(next));
        next
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next, and for which timer.
    #[must_use]
    pub fn next_timer(&self) -> Option<(Instant, Timer)> {
        self.machine.next_timer()
    }

    /// The identity of this node.
    pub const fn identity(&self) -> &I {
        self.machine.local.id()
    }

    /// The incarnation of this node: its logical clock, which it raises to refute suspicions.
    pub const fn incarnation(&self) -> u32 {
        self.machine.local.incarnation()
    }

    /// This node's part in the cluster.
    pub const fn status(&self) -> Status {
        self.machine.local.status()
    }

    /// The present settings.
    pub const fn config(&self) -> &Config {
        &self.machine.config
    }

    /// The present values of the settings that scale with the cluster size.
    pub const fn pace(&self) -> &Pace {
        self.machine.members.pace()
    }

    /// The policy for custom broadcasts.
    pub const fn broadcasts(&self) -> &B {
        &self.machine.policy
    }

    /// The policy for custom broadcasts, mutable.
    pub const fn broadcasts_mut(&mut self) -> &mut B {
        &mut self.machine.policy
    }

    /// The member at `addr`, in any state. `None` if it is unknown, or if the address is this node's own.
    pub fn member(&self, addr: &I::Addr) -> Option<&Member<I>> {
        let table = self.machine.members.table();
        table.find(addr).map(|slot| &table[slot].member)
    }

    /// The active members (`Alive` and `Suspect`) without this node, in no particular order.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member<I>> {
        self.machine.members.table().active()
    }

    /// All remembered members in any state, without this node, in no particular order.
    pub fn all_members(&self) -> impl Iterator<Item = &Member<I>> {
        let table = self.machine.members.table();
        table.active().chain(table.inactive())
    }

    /// Counters since the start.
    pub fn stats(&self) -> Stats {
        self.machine.stats()
    }

    fn open_and_handle(&mut self, now: Instant, datagram: &[u8]) -> Result<(), Reject> {
        if datagram.len() > self.machine.config.datagram_bytes_max {
            return Err(Reject::TooLong);
        }
        let (wire, opened) = match datagram.starts_with(&MAGIC) {
            true if self.machine.accepts(Wire::Native) => {
                (Wire::Native, self.envelope.open_at(now, datagram)?)
            }
            false if self.machine.accepts(Wire::Foca2) => {
                let (payload, is_old) = (datagram, false);
                (Wire::Foca2, Opened { payload, is_old })
            }
            _ if datagram.len() < MAGIC.len() => return Err(Reject::TooShort),
            _ => return Err(Reject::WrongWire),
        };
        if self.machine.awaits_feed() {
            return self.machine.receive_feed(now, wire, opened, datagram.len());
        }
        self.machine.receive(now, wire, opened, datagram.len())
    }

    /// Completes a datagram that was written.
    pub(crate) fn seal(
        &mut self,
        now: Instant,
        receiver: I,
        datagram: &mut [u8],
    ) -> Transmit<'_, I::Addr> {
        if self.machine.config.wire() == Wire::Native {
            self.envelope.seal_at(now, datagram);
        }
        if self.machine.config.hears_refusals() {
            self.machine.detector.on_sealed(&receiver, datagram);
        }
        Transmit {
            to: self.receiver.insert(receiver).addr(),
            len: datagram.len(),
        }
    }

    /// Starts every operation that may change something: takes over `now` and clears the cached timeout.
    pub(crate) fn advance(&mut self, now: Instant) -> Instant {
        self.next.set(None);
        self.latest = self.latest.max(now);
        self.latest
    }
}

/// Refuses settings with which datagrams go past an envelope that does not allow it.
fn check_wire(envelope: &dyn Envelope, config: &Config) -> Result<(), ConfigError> {
    let sends = config.wire() == Wire::Foca2;
    let accepts = sends || config.accept() == Accept::Both;
    match sends && !envelope.sends_foca2() || accepts && !envelope.accepts_foca2() {
        true => Err(ConfigError::Unsealed),
        false => Ok(()),
    }
}
