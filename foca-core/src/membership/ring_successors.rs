//! The members that come after us in the order of the compared view.
//!
//! All members share that order. So if each one visits its neighbours at a fixed pace, each one has regular visitors.

use crate::membership::members::Members;
use crate::membership::table::{OURSELVES, Slot, slot_of};
use crate::{Identity, State};
use foca_base::range_sums::Range;

/// Times that we look further if too few fit: the view has members that are down as well.
const LOOKS_MAX: usize = 64;

impl<I: Identity> Members<I> {
    /// The member after `skipped` others that are alive and `fit`. `None` if there is none, or if many before it do not
    /// fit.
    pub(crate) fn neighbour(&self, mut skipped: usize, fits: impl Fn(&I) -> bool) -> Option<Slot> {
        let ours = self.view().position(OURSELVES)?;
        let mut ranges = [(ours.checked_add(1), u32::MAX), (Some(0), ours)];
        for _ in 0..LOOKS_MAX {
            let next = ranges.iter_mut().find(|(first, _)| first.is_some())?;
            let range = Range {
                first: next.0?,
                last: next.1,
            };
            let (covered, found) = self.view().ranges.list(range, 1);
            for slot in found.iter().filter_map(|(_, key)| slot_of(*key)) {
                let member = &self[slot].member;
                if member.state == State::Alive && fits(&member.id) {
                    match skipped.checked_sub(1) {
                        Some(left) => skipped = left,
                        None => return Some(slot),
                    }
                }
            }
            next.0 = (covered.last < range.last).then(|| covered.last + 1);
        }
        None
    }
}
