//! Suspicions and their dynamic timeouts (Lifeguard, section IV-B).
//!
//! A suspicion starts with a long timeout, which shrinks with each further member that suspects the
//! same peer. If a slow node suspects a healthy peer, no other member agrees, so the peer keeps the
//! full time to refute.

use core::time::Duration;

use crate::membership::table::Slot;
use crate::membership::update_source::Source;
use crate::wire::accuser::Accuser;
use crate::{Config, Instant};

/// How much a suspect has used of the extra time that `pause_tolerance` grants it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Tolerance {
    /// The normal suspicion timeout has not expired yet. `is_local` tells whether this node raised
    /// the suspicion before any peer reported it.
    Unused { is_local: bool },
    /// The normal timeout has expired. The suspect is pinged this many more times before it is
    /// declared down.
    Running { pings_left: u32 },
    /// The suspect gets no extra time, because its port is unreachable or a peer declared it down.
    Waived,
}

/// An open suspicion of one member.
#[derive(Clone, Copy, Debug)]
struct Suspicion {
    slot: Slot,
    since: Instant,
    /// The members known to have raised this suspicion. Each sets one bit, chosen by a hash of its
    /// address.
    accusers: u64,
    /// The tag of the member that most recently raised this suspicion. It is gossiped with the
    /// suspicion.
    last: Accuser,
    tolerance: Tolerance,
}

impl Suspicion {
    /// Returns how many members have confirmed the suspicion, not counting the first that raised
    /// it. Unidentified accusers are excluded, because they may be duplicates.
    const fn confirmations(self) -> u32 {
        self.accusers.count_ones().saturating_sub(1)
    }
}

#[cfg(not(foca_small))]
type BySlot = hashbrown::HashTable<Suspicion>;
/// A small build scans its few suspicions, to save the flash of a hash table.
#[cfg(foca_small)]
type BySlot = alloc::vec::Vec<Suspicion>;

/// All open suspicions, keyed by slot.
#[derive(Debug, Default)]
pub(crate) struct Suspicions {
    table: BySlot,
    /// The tag that marks suspicions as raised by the local node.
    pub(crate) own: Accuser,
    /// Number of times that another member's confirmation shortened a suspicion timeout.
    pub(crate) confirmed: u64,
}

/// Inputs to the suspicion timeout: its minimum, and the number of other members that could confirm
/// the suspicion.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) shortest: Duration,
    pub(crate) possible_confirmers: usize,
}

impl Suspicions {
    /// Starts a suspicion and returns its initial deadline.
    pub(crate) fn start(
        &mut self,
        now: Instant,
        config: &Config,
        slot: Slot,
        source: Source,
        limits: Limits,
    ) -> Instant {
        let last = self.accuser(config, source);
        let suspicion = Suspicion {
            slot,
            since: now,
            accusers: last.mask(),
            last,
            tolerance: Tolerance::Unused {
                is_local: matches!(source, Source::Detected),
            },
        };
        self.end(slot);
        #[cfg(foca_small)]
        self.table.push(suspicion);
        #[cfg(not(foca_small))]
        self.table
            .insert_unique(hash(slot), suspicion, |entry| hash(entry.slot));
        now + time(config, suspicion, limits)
    }

    /// Records that another member suspects the one in `slot`. Returns the new deadline if this
    /// shortens the suspicion timeout.
    pub(crate) fn add_accuser(
        &mut self,
        config: &Config,
        slot: Slot,
        source: Source,
        limits: Limits,
    ) -> Option<Instant> {
        let accusers_max = config.decay()?.confirmations;
        let accuser = self.accuser(config, source);
        let suspicion = self.get_mut(slot)?;
        let is_known = accuser == Accuser::UNKNOWN || suspicion.accusers & accuser.mask() != 0;
        if is_known || suspicion.confirmations() >= accusers_max.into() {
            return None;
        }
        let before = time(config, *suspicion, limits);
        suspicion.accusers |= accuser.mask();
        suspicion.last = accuser;
        let after = time(config, *suspicion, limits);
        // The timeout is unchanged if this is the first known accuser, or if too few members could
        // confirm.
        let is_shorter = after < before;
        let deadline = is_shorter.then(|| suspicion.since + after);
        self.confirmed += u64::from(is_shorter);
        deadline
    }

    /// Returns whether the suspicion from `source` is tagged as raised by the local node.
    pub(crate) fn is_own(&self, config: &Config, source: Source) -> bool {
        self.accuser(config, source) == self.own
    }

    /// Returns the tag of the member that raised the suspicion from `source`. It is always unknown
    /// if suspicion timeouts are fixed (no `detector.decay`).
    fn accuser(&self, config: &Config, source: Source) -> Accuser {
        match source {
            _ if config.decay().is_none() => Accuser::UNKNOWN,
            Source::Reported(accuser) => accuser,
            Source::Detected => self.own,
            Source::Restored | Source::Moved | Source::AntiEntropy { .. } => Accuser::UNKNOWN,
        }
    }

    /// Returns the tag of the member that most recently suspected the one in `slot`, for gossiping
    /// with its record.
    pub(crate) fn last_accuser(&self, slot: Slot) -> Accuser {
        self.get(slot).map_or(Accuser::UNKNOWN, |entry| entry.last)
    }

    /// Returns when the suspicion of the member in `slot` started, if it is suspected.
    pub(crate) fn since(&self, slot: Slot) -> Option<Instant> {
        self.get(slot).map(|suspicion| suspicion.since)
    }

    /// Returns how much of `pause_tolerance` the member in `slot` has used.
    pub(crate) fn tolerance(&self, slot: Slot) -> Tolerance {
        self.get(slot)
            .map_or(Tolerance::Waived, |suspicion| suspicion.tolerance)
    }

    /// Returns whether the member in `slot` has outlived its normal suspicion timeout, and would be
    /// down if not for `pause_tolerance`.
    pub(crate) fn is_extended(&self, slot: Slot) -> bool {
        !cfg!(foca_small) && matches!(self.tolerance(slot), Tolerance::Running { .. })
    }

    /// Records how much of `pause_tolerance` the member in `slot` has used, if it is suspected.
    pub(crate) fn set_tolerance(&mut self, slot: Slot, tolerance: Tolerance) {
        if let Some(suspicion) = self.get_mut(slot) {
            suspicion.tolerance = tolerance;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    fn get(&self, slot: Slot) -> Option<&Suspicion> {
        // Fast path: this runs for every update sent, and there are usually no suspects.
        if self.table.is_empty() {
            return None;
        }
        #[cfg(foca_small)]
        return self.table.iter().find(|entry| entry.slot == slot);
        #[cfg(not(foca_small))]
        self.table.find(hash(slot), |entry| entry.slot == slot)
    }

    fn get_mut(&mut self, slot: Slot) -> Option<&mut Suspicion> {
        #[cfg(foca_small)]
        return self.table.iter_mut().find(|entry| entry.slot == slot);
        #[cfg(not(foca_small))]
        self.table.find_mut(hash(slot), |entry| entry.slot == slot)
    }

    /// Forgets which members raised each suspicion if the new configuration disables
    /// `detector.decay`.
    pub(crate) fn configure(&mut self, config: &Config) {
        if config.decay().is_none() {
            for suspicion in &mut self.table {
                suspicion.accusers = 0;
                suspicion.last = Accuser::UNKNOWN;
            }
        }
    }

    pub(crate) fn end(&mut self, slot: Slot) {
        if self.table.is_empty() {
            return;
        }
        #[cfg(foca_small)]
        if let Some(index) = self.table.iter().position(|entry| entry.slot == slot) {
            self.table.swap_remove(index);
        }
        #[cfg(not(foca_small))]
        if let Ok(suspicion) = self
            .table
            .find_entry(hash(slot), |entry| entry.slot == slot)
        {
            suspicion.remove();
        }
        if self.table.is_empty() {
            // Release the memory of a burst.
            self.table = BySlot::new();
        }
    }
}

/// Hashes a member table slot. The hash is unkeyed, because attackers cannot choose slots.
#[cfg(not(foca_small))]
const fn hash(slot: Slot) -> u64 {
    (slot as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Returns the total timeout of a suspicion, measured from its start.
fn time(config: &Config, suspicion: Suspicion, limits: Limits) -> Duration {
    config.decay().map_or(limits.shortest, |decay| {
        decay.time(
            limits.shortest,
            suspicion.confirmations(),
            limits.possible_confirmers,
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SUS-10
    #[test]
    fn unknown_accusers_do_not_count() {
        assert_eq!(Accuser::UNKNOWN.mask(), 0);
        assert_eq!(Accuser::from_bits(63).mask(), 1 << 63);
        let suspicion = |accusers| Suspicion {
            slot: 0,
            since: Instant::ZERO,
            accusers,
            last: Accuser::UNKNOWN,
            tolerance: Tolerance::Waived,
        };
        let confirmations = [0, 2, 6, 14].map(|accusers| suspicion(accusers).confirmations());
        assert_eq!(confirmations, [0, 0, 1, 2]);
    }
}
