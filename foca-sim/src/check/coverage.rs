//! Coverage counters, which show whether the runs exercised rare protocol paths.

use foca_core::Stats;

type Count = fn(&Stats) -> u64;

/// The tracked counters, named as in [`Stats`].
const COUNTERS: [(&str, Count); 12] = [
    ("probes_failed", |it| it.probes_failed),
    ("checks_agreed", |it| it.checks_agreed),
    ("suspicions_confirmed", |it| it.suspicions_confirmed),
    ("refutations", |it| it.refutations),
    ("incarnations_resumed", |it| it.incarnations_resumed),
    ("members_reminded", |it| it.members_reminded),
    ("members_refused", |it| it.members_refused),
    ("outbox_full", |it| it.outbox_full),
    ("replies_limited", |it| it.replies_limited),
    ("members_compared", |it| it.members_compared),
    ("compared_news_untold", |it| it.compared_news_untold),
    ("events_lost", |it| it.events_lost),
];

/// Counts of rare protocol events, summed over all processes of a run.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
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
        counts.find(|(it, _)| *it == name).map(|(_, count)| count)
    }
}
