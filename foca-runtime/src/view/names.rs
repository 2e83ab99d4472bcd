//! Name overlaps, which distinguish a member that has moved from two members with one name.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::{Instant, State};
use siphasher::sip::SipHasher13;

use crate::MemberView;

/// The names of the active members. They are stored as hashes, to save memory.
#[derive(Default)]
pub(super) struct Names {
    holders: BTreeMap<u64, Holders>,
    /// Has only names with at least two holders.
    overlaps: BTreeMap<u64, Overlap>,
    /// How long two members may share a name before they count separately.
    pub(super) overlap_max: Duration,
}

/// The number of members with one name.
#[derive(Default)]
struct Holders {
    active: u32,
    suspect: u32,
}

/// How long no holder of a shared name was suspect, since the latest one acquired it.
struct Overlap {
    duration: Duration,
    measured_at: Instant,
}

impl Names {
    /// Counts an active member. `is_acquired` says that the member did not have its name before.
    pub(super) fn insert<I>(&mut self, now: Instant, member: &MemberView<I>, is_acquired: bool) {
        let Some(hash) = name_hash(member) else {
            return;
        };
        self.measure(now, hash);
        let holders = self.holders.entry(hash).or_default();
        holders.active += 1;
        holders.suspect += u32::from(member.state == State::Suspect);
        if is_acquired && holders.active > 1 {
            let overlap = Overlap {
                duration: Duration::ZERO,
                measured_at: now,
            };
            self.overlaps.insert(hash, overlap);
        }
    }

    /// Removes an entry that was inserted. Returns whether another member takes over its name,
    /// because they shared it for less than `overlap_max`.
    pub(super) fn remove<I>(&mut self, now: Instant, member: &MemberView<I>) -> bool {
        let Some(hash) = name_hash(member) else {
            return false;
        };
        let overlap = self.measure(now, hash);
        if let Some(holders) = self.holders.get_mut(&hash) {
            holders.active -= 1;
            holders.suspect -= u32::from(member.state == State::Suspect);
            match holders.active {
                0 => drop(self.holders.remove(&hash)),
                1 => drop(self.overlaps.remove(&hash)),
                _ => {}
            }
        }
        overlap.is_some_and(|overlap| overlap < self.overlap_max)
    }

    /// Updates and returns the duration of an overlap. Call it before the holders change.
    fn measure(&mut self, now: Instant, hash: u64) -> Option<Duration> {
        let overlap = self.overlaps.get_mut(&hash)?;
        if self.holders.get(&hash)?.suspect == 0 {
            overlap.duration += now.duration_since(overlap.measured_at);
        }
        overlap.measured_at = now;
        Some(overlap.duration)
    }
}

fn name_hash<I>(member: &MemberView<I>) -> Option<u64> {
    let name = member.name();
    (!name.is_empty()).then(|| SipHasher13::new().hash(name.as_bytes()))
}
