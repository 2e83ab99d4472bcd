//! Hooks that inject bugs into a member, to test the checkers.

use foca_codec::PostcardCodec;
use foca_core::{Event, Foca, Instant};

use super::broadcasts::Numbered;
use super::identity::Id;

/// The type of the protocol instance that each simulated member runs in a randomized check.
pub type CheckedFoca = Foca<Id, PostcardCodec, Numbered>;

/// Intercepts a member's clock, input and output. The default methods change nothing.
pub trait Mutation {
    /// Returns the time that the member sees instead of `now`.
    fn clock(&self, now: Instant) -> Instant {
        now
    }

    /// Returns when a timer set for `deadline` fires, or `None` to suppress it.
    fn deadline(&self, deadline: Instant) -> Option<Instant> {
        Some(deadline)
    }

    /// Called before the member handles a datagram or a timer.
    fn tamper(&mut self, now: Instant, foca: &mut CheckedFoca) {
        let _ = (now, foca);
    }

    /// Returns the datagram to deliver instead of `datagram`, or `None` to drop it.
    fn receive(&mut self, foca: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let _ = foca;
        Some(datagram.to_vec())
    }

    /// Returns the datagrams to send instead of `datagram`, each with its destination.
    fn send(&mut self, foca: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        let _ = foca;
        vec![(to, datagram.to_vec())]
    }

    /// Returns the events to emit instead of `event`.
    fn report(&mut self, event: Event<Id>) -> Vec<Event<Id>> {
        vec![event]
    }
}

/// A factory that returns the [`Mutation`] (an injected bug) for each new process, or `None` to
/// leave the process unchanged.
///
/// Its arguments are the process's address and the number of processes that ran at that address
/// before.
pub type Mutate = dyn Fn(u16, u32) -> Option<Box<dyn Mutation>> + Sync;

/// A [`Mutate`] function that mutates no process.
#[must_use]
pub fn unmutated(_addr: u16, _processes_before: u32) -> Option<Box<dyn Mutation>> {
    None
}
