//! The local node's successors on the ring of address hashes.
//!
//! All members share this order, so if each probes its successors at a fixed rate, every member is
//! probed regularly.

use crate::membership::members::Members;
use crate::membership::table::{LOCAL_KEY, Slot, slot_of};
use crate::{Identity, State};
use foca_base::range_sums::Range;

/// Maximum lookups in the digest tree when searching for the next alive member on the ring of
/// address hashes. Several may be needed, because the ring includes tombstones.
const LOOKUPS_MAX: usize = 64;

impl<I: Identity> Members<I> {
    /// Returns the next alive member after this node on the ring of address hashes for which `fits`
    /// holds, after skipping `skipped` such members. Returns `None` if none is found within
    /// [`LOOKUPS_MAX`] lookups.
    pub(crate) fn ring_successor(
        &self,
        mut skipped: usize,
        fits: impl Fn(&I) -> bool,
    ) -> Option<Slot> {
        let ours = self.view().position(LOCAL_KEY)?;
        let mut ranges = [(ours.checked_add(1), u32::MAX), (Some(0), ours)];
        for _ in 0..LOOKUPS_MAX {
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
