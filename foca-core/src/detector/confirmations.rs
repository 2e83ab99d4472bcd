//! The set of failed probes that are being confirmed through relays.

use alloc::vec::Vec;

use crate::Instant;
use crate::detector::probe_state::Confirmation;

/// Failed probes that are being confirmed through relays.
pub(crate) struct Confirmations<I>(pub(crate) Vec<Confirmation<I>>);

impl<I: Clone + PartialEq> Confirmations<I> {
    pub(crate) fn contains(&self, target: &I) -> bool {
        self.0
            .iter()
            .any(|confirmation| confirmation.ping.target == *target)
    }

    pub(crate) fn find(&mut self, target: &I) -> Option<&mut Confirmation<I>> {
        self.0
            .iter_mut()
            .find(|confirmation| confirmation.ping.target == *target)
    }

    /// Returns the failed probe of `target` that is being confirmed under this probe number.
    pub(crate) fn find_by_number(
        &mut self,
        target: &I,
        number: u32,
    ) -> Option<&mut Confirmation<I>> {
        self.0
            .iter_mut()
            .find(|confirmation| confirmation.ping.is(target, number))
    }

    pub(crate) fn next_round(&self) -> Option<Instant> {
        self.0
            .iter()
            .map(|confirmation| confirmation.next_round)
            .min()
    }

    /// Removes and returns a failed probe whose next retry is due.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<Confirmation<I>> {
        let index = self
            .0
            .iter()
            .position(|confirmation| confirmation.next_round <= now)?;
        Some(self.0.swap_remove(index))
    }

    /// Stops confirming the first failed probe that `matches`, because its target has acked.
    /// Returns whether there was one.
    pub(super) fn resolve(&mut self, matches: impl Fn(&Confirmation<I>) -> bool) -> bool {
        let index = self.0.iter().position(matches);
        index.map(|index| self.0.swap_remove(index)).is_some()
    }

    /// Caps the total refundable local health penalty of the failed probes at `left`.
    ///
    /// A failed probe raises the local health counter, and the increase is refunded if relays
    /// confirm the failure. Successful probes lower the counter too, so without the cap the same
    /// increase could be undone twice.
    pub(super) fn limit_health_cost(&mut self, left: u8) {
        let costs = self
            .0
            .iter()
            .map(|confirmation| u32::from(confirmation.health_cost));
        let mut excess = costs.sum::<u32>().saturating_sub(left.into());
        for confirmation in &mut self.0 {
            let less = excess.min(confirmation.health_cost.into()) as u8;
            confirmation.health_cost -= less;
            excess -= u32::from(less);
        }
    }
}
