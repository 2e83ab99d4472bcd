//! An adapter that runs `foca` 2.0.0 from crates.io in the simulated network.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Debug;
use std::hash::Hash;

use foca::{
    AccumulatingRuntime, Codec, Foca, Identity, Member, NoCustomBroadcast, OwnedNotification,
    PostcardCodec, Timer,
};
use foca_core::Instant;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::Machine;

/// An instance of `foca` 2.0.0, together with the timer queue that `foca` expects its caller to
/// provide.
///
/// The instance is driven as in the example of `foca` 2.0.0, and simultaneous timers fire in the
/// order that its `Timer` type defines. Errors are ignored, because normal operation causes some,
/// such as a datagram addressed to an earlier generation.
pub struct Published<I: Identity, C = PostcardCodec, R = ChaCha8Rng> {
    foca: Foca<I, C, R, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<I>,
    /// Pending timers, ordered by deadline, then by the ordering of `Timer`, then by insertion.
    timers: BTreeMap<(Instant, Timer<I>, u64), ()>,
    timers_scheduled: u64,
}

impl<I: Identity, C: Codec<I, Error: Error>, R: Rng> Published<I, C, R> {
    /// Wraps an instance that has not joined a cluster yet.
    #[must_use]
    pub fn new(foca: Foca<I, C, R, NoCustomBroadcast>) -> Self {
        Self {
            foca,
            runtime: AccumulatingRuntime::new(),
            timers: BTreeMap::new(),
            timers_scheduled: 0,
        }
    }

    /// Returns the wrapped instance.
    #[must_use]
    pub const fn foca(&self) -> &Foca<I, C, R, NoCustomBroadcast> {
        &self.foca
    }

    /// Sends a join request to `to`.
    pub fn announce(&mut self, now: Instant, to: I) {
        let _ = self.foca.announce(to, &mut self.runtime);
        self.collect(now);
    }

    /// Adds `members` to the member list without gossiping them.
    pub fn know(&mut self, now: Instant, members: impl IntoIterator<Item = I>) {
        let members = members.into_iter().map(Member::alive);
        let _ = self.foca.apply_many(members, false, &mut self.runtime);
        self.collect(now);
    }

    /// Leaves the cluster.
    pub fn leave(&mut self, now: Instant) {
        let _ = self.foca.leave_cluster(&mut self.runtime);
        self.collect(now);
    }

    /// Returns the next notification, if any. The queue is unbounded.
    pub fn poll_notification(&mut self) -> Option<OwnedNotification<I>> {
        self.runtime.to_notify()
    }

    /// Schedules the timers that the most recent call into `foca` requested. Datagrams and
    /// notifications stay queued until polled.
    fn collect(&mut self, now: Instant) {
        while let Some((delay, timer)) = self.runtime.to_schedule() {
            self.timers_scheduled += 1;
            let due = (now + delay, timer, self.timers_scheduled);
            self.timers.insert(due, ());
        }
    }
}

impl<I: Identity, C, R> Debug for Published<I, C, R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Published")
            .field("pending_timers", &self.timers.len())
            .finish_non_exhaustive()
    }
}

impl<I, C, R> Machine for Published<I, C, R>
where
    I: Identity<Addr: Ord + Hash + Clone + Debug>,
    C: Codec<I, Error: Error>,
    R: Rng,
{
    type Addr = I::Addr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let _ = self.foca.handle_data(datagram, &mut self.runtime);
        self.collect(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        while let Some(entry) = self.timers.first_entry().filter(|next| next.key().0 <= now) {
            let ((_, timer, _), ()) = entry.remove_entry();
            let _ = self.foca.handle_timer(timer, &mut self.runtime);
            self.collect(now);
        }
    }

    fn poll_transmit(&mut self, _: Instant, out: &mut [u8]) -> Option<(I::Addr, usize)> {
        let (to, datagram) = self.runtime.to_send()?;
        out[..datagram.len()].copy_from_slice(&datagram);
        Some((to.addr(), datagram.len()))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.timers.first_key_value().map(|((at, ..), ())| *at)
    }
}
