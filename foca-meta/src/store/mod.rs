//! Everything that this node can show others: metadata of members, and events.

pub(crate) mod key;
pub(crate) mod local;
mod visibility;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use foca_core::Instant;

use crate::store::key::{Name, position};
use foca_base::range_sums::Range;

/// Sums are kept of this many equal parts of all positions.
const PARTS_BITS: u32 = 8;

/// The metadata of a member, or an event.
pub(crate) struct Item<I> {
    /// Whose it is.
    pub(crate) owner: I,
    /// Counts the changes of metadata. For an event it is the time when it was sent.
    pub(crate) version: u32,
    pub(crate) digest: u32,
    pub(crate) bytes: Arc<[u8]>,
    /// Rounds in which it is still told.
    pub(crate) tells: u8,
    /// Of an event: its age in milliseconds, and when it had that age.
    pub(crate) age: Option<(u32, Instant)>,
}

struct Slot<I> {
    item: Item<I>,
    /// Whether its owner is active. Otherwise nobody is told of it.
    is_shown: bool,
}

/// Items by name. Those that are shown are in the sums.
pub(crate) struct Store<I> {
    slots: BTreeMap<Name, Slot<I>>,
    sums: Box<[u32]>,
    shown: usize,
    /// Of all items, with what it takes to store them.
    bytes: usize,
}

impl<I> Store<I> {
    /// Bytes that it takes to store an item of this length.
    const fn cost(len: usize) -> usize {
        len + size_of::<Slot<I>>()
    }

    pub(crate) fn new() -> Self {
        Self {
            slots: BTreeMap::new(),
            sums: alloc::vec![0; 1 << PARTS_BITS].into(),
            shown: 0,
            bytes: 0,
        }
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The same with an item of this length in place of the one with its name.
    pub(crate) fn bytes_with(&self, name: Name, len: usize) -> usize {
        let replaced = self.any(name).map(|item| Self::cost(item.bytes.len()));
        self.bytes + Self::cost(len) - replaced.unwrap_or(0)
    }

    pub(crate) const fn shown(&self) -> usize {
        self.shown
    }

    pub(crate) fn has_hidden(&self) -> bool {
        self.shown < self.slots.len()
    }

    /// An item, whether it is shown or not.
    pub(crate) fn any(&self, name: Name) -> Option<&Item<I>> {
        self.slots.get(&name).map(|slot| &slot.item)
    }

    /// An item that is shown.
    pub(crate) fn get(&self, name: Name) -> Option<&Item<I>> {
        let slot = self.slots.get(&name)?;
        slot.is_shown.then_some(&slot.item)
    }

    pub(crate) fn get_mut(&mut self, name: Name) -> Option<&mut Item<I>> {
        let slot = self.slots.get_mut(&name)?;
        slot.is_shown.then_some(&mut slot.item)
    }

    /// Shown items in a range of positions, in their order.
    pub(crate) fn list(&self, range: Range) -> impl Iterator<Item = (Name, &Item<I>)> {
        let slots = self.slots.range(names(range));
        let shown = slots.filter(|(_, slot)| slot.is_shown);
        shown.map(|(name, slot)| (*name, &slot.item))
    }

    /// The sum of the digests in a range.
    pub(crate) fn sum(&self, range: Range) -> u32 {
        let add = |sum: u32, digest: u32| sum.wrapping_add(digest);
        if range.prefix_bits().is_none_or(|bits| bits > PARTS_BITS) {
            let digests = self.list(range).map(|(_, item)| item.digest);
            return digests.fold(0, add);
        }
        let parts = part_of(range.first)..=part_of(range.last);
        self.sums[parts].iter().copied().fold(0, add)
    }

    /// Puts an item in place of the one with its name. It is not shown yet.
    pub(crate) fn insert(&mut self, name: Name, item: Item<I>) {
        self.remove(name);
        self.bytes += Self::cost(item.bytes.len());
        let is_shown = false;
        self.slots.insert(name, Slot { item, is_shown });
    }

    pub(crate) fn remove(&mut self, name: Name) -> Option<Item<I>> {
        self.show(name, false);
        let slot = self.slots.remove(&name)?;
        self.bytes -= Self::cost(slot.item.bytes.len());
        Some(slot.item)
    }

    /// Shows or hides an item. Returns whether that changed something.
    pub(crate) fn show(&mut self, name: Name, is_shown: bool) -> bool {
        let Some(slot) = self.slots.get_mut(&name) else {
            return false;
        };
        if slot.is_shown == is_shown {
            return false;
        }
        slot.is_shown = is_shown;
        let sum = &mut self.sums[part_of(position(name))];
        if is_shown {
            *sum = sum.wrapping_add(slot.item.digest);
            self.shown += 1;
        } else {
            *sum = sum.wrapping_sub(slot.item.digest);
            self.shown -= 1;
        }
        true
    }

    /// Removes hidden items that are not wanted any more.
    pub(crate) fn forget_hidden(&mut self, is_wanted: impl Fn(&I) -> bool) {
        if !self.has_hidden() {
            return;
        }
        let unwanted = |slot: &Slot<I>| !slot.is_shown && !is_wanted(&slot.item.owner);
        let gone = self.slots.iter().filter(|(_, slot)| unwanted(slot));
        let gone: Vec<Name> = gone.map(|(name, _)| *name).collect();
        for name in gone {
            self.remove(name);
        }
    }
}

/// The names of the items in a range of positions.
fn names(range: Range) -> RangeInclusive<Name> {
    u64::from(range.first) << 32..=u64::from(range.last) << 32 | u64::from(u32::MAX)
}

const fn part_of(position: u32) -> usize {
    (position >> (32 - PARTS_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn item(digest: u32) -> Item<u8> {
        Item {
            owner: digest as u8,
            version: 1,
            digest,
            bytes: alloc::vec![0; digest as usize % 9].into(),
            tells: 0,
            age: None,
        }
    }

    proptest! {
        #[test]
        fn sums_follow_what_is_shown(
            changes in prop::collection::vec((0..40_u64, 0..4_u8, any::<u32>()), 0..200)
        ) {
            let mut store = Store::new();
            for (number, what, digest) in changes {
                let name = number.wrapping_mul(0x0669_F00D_1234_5677);
                match what {
                    0 => drop(store.remove(name)),
                    1 | 2 => drop(store.show(name, what == 1)),
                    _ => {
                        store.insert(name, item(digest));
                        store.show(name, digest % 2 == 0);
                    }
                }
            }
            store.forget_hidden(|owner| owner % 2 == 0);
            let digests = |range| store.list(range).map(|(_, it)| it.digest);
            let sum = |range| digests(range).fold(0, u32::wrapping_add);
            prop_assert_eq!(store.list(Range::ALL).count(), store.shown());
            prop_assert_eq!(store.has_hidden(), store.shown() < store.slots.len());
            let items = store.slots.values().map(|slot| &slot.item);
            let bytes = items.map(|item| Store::<u8>::cost(item.bytes.len()));
            prop_assert_eq!(bytes.sum::<usize>(), store.bytes());
            for bits in [0, 3, 8, 12] {
                for part in 0..1 << bits {
                    let range = Range::ALL.part(part, 1 << bits);
                    prop_assert_eq!(sum(range), store.sum(range));
                }
            }
        }
    }
}
