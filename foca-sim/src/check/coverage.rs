//! Coverage counters, which show whether the runs exercised rare protocol paths.

use foca_core::Stats;

type Count = fn(&Stats) -> u64;

/// The tracked counters, named as in [`Stats`].
const COUNTERS: [(&str, Count); 12] = [
    ("probes_failed", |stats| stats.probes_failed),
    ("checks_agreed", |stats| stats.checks_agreed),
    ("suspicions_confirmed", |stats| stats.suspicions_confirmed),
    ("refutations", |stats| stats.refutations),
    ("incarnations_resumed", |stats| stats.incarnations_resumed),
    ("members_reminded", |stats| stats.members_reminded),
    ("members_refused", |stats| stats.members_refused),
    ("outbox_full", |stats| stats.outbox_full),
    ("replies_limited", |stats| stats.replies_limited),
    ("members_compared", |stats| stats.members_compared),
    ("compared_news_untold", |stats| stats.compared_news_untold),
    ("events_lost", |stats| stats.events_lost),
];

/// Counts of rare protocol events, summed over all processes of a run.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[doc(alias = "Coverage")]
pub struct Reached([u64; COUNTERS.len()]);

impl Reached {
    /// Adds the counters of one process.
    pub(crate) fn add(&mut self, stats: &Stats) {
        for (sum, (_, count)) in self.0.iter_mut().zip(COUNTERS) {
            *sum += count(stats);
        }
    }

    /// Returns each counter's [`Stats`] field name and value, in a fixed order.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let names = COUNTERS.iter().map(|(name, _)| *name);
        names.zip(self.0)
    }

    /// Returns the value of the counter `name`, or `None` if it is not tracked.
    #[must_use]
    pub fn count(&self, name: &str) -> Option<u64> {
        let mut counts = self.counts();
        counts
            .find(|(counter, _)| *counter == name)
            .map(|(_, count)| count)
    }
}
