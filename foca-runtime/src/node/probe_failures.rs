//! Per-peer statistics of failed probes.

use std::time::SystemTime;

/// Maximum number of peers whose failed probes are tracked. The peer whose most recent failure is
/// oldest is evicted first.
pub const PROBE_FAILURES_MAX: usize = 256;

/// The probes from this node that one peer did not acknowledge directly.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct ProbeFailures<I> {
    /// The peer.
    pub id: I,
    /// The number of failed probes.
    pub times: u64,
    /// The time of the latest failure.
    pub last: SystemTime,
}

/// Counts of failed probes for each peer, ordered from the least to the most recent failure.
pub(crate) struct ProbeFailureLog<I> {
    members: Vec<ProbeFailures<I>>,
    pub(crate) forgotten: u64,
    /// Whether a probe has failed since the election last asked. One that succeeded through a relay
    /// does not count.
    pub(super) has_new: bool,
}

impl<I: PartialEq> ProbeFailureLog<I> {
    pub(crate) const fn new() -> Self {
        Self {
            members: Vec::new(),
            forgotten: 0,
            has_new: false,
        }
    }

    /// Returns the tracked peers, most recent failure first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &ProbeFailures<I>> {
        self.members.iter().rev()
    }

    pub(crate) fn record(&mut self, id: I) {
        let known = self.members.iter().position(|member| member.id == id);
        let times = known.map_or(0, |known| self.members.remove(known).times);
        if self.members.len() == PROBE_FAILURES_MAX {
            self.members.remove(0);
            self.forgotten += 1;
        }
        self.members.push(ProbeFailures {
            id,
            times: times + 1,
            last: SystemTime::now(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_failed_peer_is_evicted() {
        let mut probe_failures = ProbeFailureLog::new();
        for id in (0..PROBE_FAILURES_MAX).chain([0, 1_000]) {
            probe_failures.record(id);
        }
        let times = |id| {
            let mut members = probe_failures.members.iter();
            members.find(|peer| peer.id == id).map(|peer| peer.times)
        };
        assert_eq!([times(0), times(1), times(2)], [Some(2), None, Some(1)]);
        assert_eq!(
            (probe_failures.members.len(), probe_failures.forgotten),
            (PROBE_FAILURES_MAX, 1)
        );
    }
}
