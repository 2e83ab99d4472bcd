//! Members that failed a probe: relays confirm that before anybody hears of a suspicion.

use alloc::vec::Vec;

use crate::Instant;
use crate::detector::probe_state::Confirmation;

/// All failed probes that are being confirmed.
pub(crate) struct Confirmations<I>(pub(crate) Vec<Confirmation<I>>);

impl<I: Clone + PartialEq> Confirmations<I> {
    pub(crate) fn contains(&self, target: &I) -> bool {
        self.0.iter().any(|it| it.ping.target == *target)
    }

    pub(crate) fn find(&mut self, target: &I) -> Option<&mut Confirmation<I>> {
        self.0.iter_mut().find(|it| it.ping.target == *target)
    }

    /// The confirmation that a message with this number about `target` belongs to.
    pub(super) fn asking(&mut self, target: &I, number: u32) -> Option<&mut Confirmation<I>> {
        self.0.iter_mut().find(|it| it.ping.is(target, number))
    }

    pub(crate) fn next_round(&self) -> Option<Instant> {
        self.0.iter().map(|it| it.next_round).min()
    }

    /// Takes out one whose next round is due.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<Confirmation<I>> {
        let place = self.0.iter().position(|it| it.next_round <= now)?;
        Some(self.0.swap_remove(place))
    }

    /// An answer arrived. Returns whether it ends a confirmation.
    pub(super) fn end(&mut self, is_it: impl Fn(&Confirmation<I>) -> bool) -> bool {
        let place = self.0.iter().position(is_it);
        place.map(|place| self.0.swap_remove(place)).is_some()
    }

    /// The host of `target` refused the `Ping` with this number. Returns `false` if it belongs to no confirmation.
    pub(crate) fn on_refused(&mut self, target: &I, number: u32) -> bool {
        let known = self.asking(target, number);
        known.map(Confirmation::on_refused).is_some()
    }

    /// Answered probes have restored local health to `left`: no more than that can be given back.
    pub(super) fn limit_health_cost(&mut self, left: u8) {
        let costs = self.0.iter().map(|it| u32::from(it.health_cost));
        let mut excess = costs.sum::<u32>().saturating_sub(left.into());
        for it in &mut self.0 {
            let less = excess.min(it.health_cost.into()) as u8;
            it.health_cost -= less;
            excess -= u32::from(less);
        }
    }
}
