//! The order of members by distance.

use std::time::Duration;

use siphasher::sip::SipHasher13;

/// A round trip counts as equal to a shorter one if it exceeds it by at most this time plus a tenth.
/// That covers the noise within a zone, and is less than the distance between zones.
const TOLERANCE: Duration = Duration::from_micros(200);

/// How far a member is from this node, nearest first.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Distance {
    Local,
    Measured(Duration),
    /// The member does not respond, or has not been measured.
    Unknown,
}

/// Sorts items by distance. `seed` shuffles those that are equally near, so that clients do not all
/// prefer the same one. Items of unknown distance keep their order.
pub(crate) fn sort<T>(items: &mut [(Distance, T)], seed: u64) {
    items.sort_by_key(|(distance, _)| *distance);
    let random = SipHasher13::new_with_keys(seed, 0);
    let mut start = 0;
    while let Some((nearest, _)) = items.get(start) {
        let Distance::Measured(rtt) = *nearest else {
            start += 1;
            continue;
        };
        let limit = Distance::Measured(rtt + rtt / 10 + TOLERANCE);
        let end = items.partition_point(|(distance, _)| *distance <= limit);
        for index in start + 1..end {
            let other = random.hash(&(index as u64).to_le_bytes()) % (index - start + 1) as u64;
            items.swap(index, start + other as usize);
        }
        start = end;
    }
}
