//! The members that have recently responded late (`detector.patience`).
//!
//! A full queue or a short outage is indistinguishable from a crash, but a link that had one is
//! likely to have another. Such a link may lead to half of the cluster, so any number of members can
//! be unsteady.

use alloc::vec::Vec;

use crate::membership::table::Slot;

/// A member stays unsteady for this many steps, of which the first may have partly passed.
const STEPS: u8 = 3;

/// Number of this node's probes in a step.
const PROBES_PER_STEP: u8 = 200;

#[derive(Default)]
pub(crate) struct Unsteady {
    /// The remaining steps of each slot. Timestamps would take eight times the memory.
    steps: Vec<u8>,
    /// Number of probes in the current step.
    probes: u8,
}

impl Unsteady {
    pub(crate) fn insert(&mut self, slot: Slot) {
        while self.steps.len() <= slot as usize {
            self.steps.extend_from_slice(&[0]);
        }
        self.steps[slot as usize] = STEPS;
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        if let Some(steps) = self.steps.get_mut(slot as usize) {
            *steps = 0;
        }
    }

    pub(crate) fn contains(&self, slot: Slot) -> bool {
        self.steps
            .get(slot as usize)
            .is_some_and(|steps| *steps > 0)
    }

    /// Ages all entries by one probe.
    pub(crate) fn on_probe(&mut self) {
        self.probes += 1;
        if self.probes == PROBES_PER_STEP {
            self.probes = 0;
            for steps in &mut self.steps {
                *steps = steps.saturating_sub(1);
            }
        }
    }
}
