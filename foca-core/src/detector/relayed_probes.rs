//! Tracking of probes relayed for peers, until the target acks or a `Nack` is due.

use crate::Instant;
use alloc::vec::Vec;

/// Maximum capacity retained while no probe is being relayed.
const SPARE_CAPACITY_MAX: usize = 64;

/// An indirect probe performed on behalf of a peer.
#[derive(Debug)]
pub(crate) struct RelayedProbe<I> {
    pub(crate) requester: I,
    pub(crate) target: I,
    pub(crate) number: u32,
    /// When to send the requester a `Nack`.
    pub(crate) due: Instant,
    /// Size of the `PingReq`, which limits the size of the reply to an unverified requester.
    pub(crate) request_bytes: usize,
}

impl<I: PartialEq> RelayedProbe<I> {
    fn is(&self, requester: &I, target: &I, number: u32) -> bool {
        self.number == number && self.requester == *requester && self.target == *target
    }
}

/// Outstanding relayed probes, sorted by descending deadline.
#[derive(Debug)]
pub(crate) struct RelayedProbes<I>(Vec<RelayedProbe<I>>);

impl<I: PartialEq> RelayedProbes<I> {
    pub(crate) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn due(&self) -> Option<Instant> {
        self.0.last().map(|probe| probe.due)
    }

    /// Tracks a relayed probe, ignoring duplicates. Returns `false` if `max` probes are already
    /// tracked.
    pub(crate) fn insert(&mut self, probe: RelayedProbe<I>, max: usize) -> bool {
        let mut known = self.0.iter();
        if known.any(|known| known.is(&probe.requester, &probe.target, probe.number)) {
            return true;
        }
        if self.0.len() >= max {
            return false;
        }
        let index = self.0.partition_point(|known| known.due > probe.due);
        self.0.insert(index, probe);
        true
    }

    /// Returns whether a relayed probe of `target` is outstanding.
    pub(crate) fn has_target(&self, target: &I) -> bool {
        self.0.iter().any(|known| known.target == *target)
    }

    /// Stops tracking a relayed probe whose target has acked.
    pub(crate) fn remove(&mut self, requester: &I, target: &I, number: u32) {
        let index = self
            .0
            .iter()
            .position(|known| known.is(requester, target, number));
        if let Some(index) = index {
            self.0.remove(index);
            self.shrink_if_empty();
        }
    }

    /// Removes and returns the earliest relayed probe whose deadline has passed.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<RelayedProbe<I>> {
        let probe = self.0.pop_if(|probe| probe.due <= now);
        self.shrink_if_empty();
        probe
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::new();
    }

    fn shrink_if_empty(&mut self) {
        if self.0.is_empty() && self.0.capacity() > SPARE_CAPACITY_MAX {
            self.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    fn probe(requester: u32, due: u64) -> RelayedProbe<u32> {
        RelayedProbe {
            requester,
            target: 9,
            number: 7,
            due: Instant::from_micros(due),
            request_bytes: 0,
        }
    }

    #[test]
    fn earliest_due_comes_first_and_not_too_early() {
        let mut probes = RelayedProbes::new();
        for (requester, due) in [(1, 5), (2, 3), (3, 5), (4, 1)] {
            assert!(probes.insert(probe(requester, due), 10));
        }
        assert!(probes.pop_due(Instant::ZERO).is_none());
        let now = Instant::from_micros(4);
        let mut order: Vec<_> = core::iter::from_fn(|| probes.pop_due(now))
            .map(|known| known.requester)
            .collect();
        assert_eq!(order, [4, 2]);
        order.extend(
            core::iter::from_fn(|| probes.pop_due(Instant::MAX)).map(|known| known.requester),
        );
        assert_eq!(order, [4, 2, 1, 3], "first come, first served");
    }

    #[test]
    fn each_probe_is_kept_once_up_to_the_bound() {
        let mut probes = RelayedProbes::new();
        assert!(probes.insert(probe(1, 5), 2));
        assert!(probes.insert(probe(1, 6), 2));
        assert!(probes.insert(probe(2, 6), 2));
        assert!(!probes.insert(probe(3, 6), 2));
        probes.remove(&1, &9, 8);
        probes.remove(&1, &8, 7);
        assert_eq!(probes.due(), Some(Instant::from_micros(5)));
        probes.remove(&1, &9, 7);
        assert_eq!(probes.due(), Some(Instant::from_micros(6)));
        assert!(probes.insert(probe(3, 7), 2));
    }

    #[test]
    fn memory_of_a_burst_is_released() {
        let mut probes = RelayedProbes::new();
        (0..1_000).for_each(|n| assert!(probes.insert(probe(n, 5), 1_000)));
        while probes.pop_due(Instant::MAX).is_some() {}
        assert!(probes.0.capacity() <= SPARE_CAPACITY_MAX);
    }
}
