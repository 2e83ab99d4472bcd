//! Index of the members that support extensions, for random selection without a scan.

use alloc::vec::Vec;

use crate::membership::table::Slot;
use foca_base::random::Random;

/// The member table slots of members that are, or once were, known to support extensions.
///
/// An outdated entry is removed when a random selection picks it, so the member table need not
/// report removals. Each slot is listed at most once, so the list cannot outgrow the table.
#[derive(Default)]
pub(crate) struct ExtendedPeers {
    slots: Vec<Slot>,
    /// Whether each member table slot is in `slots`.
    is_listed: Vec<bool>,
}

impl ExtendedPeers {
    pub(crate) fn insert(&mut self, slot: Slot) {
        let index = slot as usize;
        if self.is_listed.len() <= index {
            self.is_listed.resize(index + 1, false);
        }
        if !core::mem::replace(&mut self.is_listed[index], true) {
            self.slots.push(slot);
        }
    }

    /// Returns a uniformly random slot that is still valid, in amortized constant time.
    pub(crate) fn draw(
        &mut self,
        random: &mut Random,
        is_valid: impl Fn(Slot) -> bool,
    ) -> Option<Slot> {
        while !self.slots.is_empty() {
            let position = random.below(self.slots.len() as u32) as usize;
            let slot = self.slots[position];
            if is_valid(slot) {
                return Some(slot);
            }
            self.slots.swap_remove(position);
            self.is_listed[slot as usize] = false;
        }
        None
    }
}
