//! The part of an election record that describes a member's shards, and its string encoding.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of shards in a group. A claim must fit into one datagram to arrive in time.
pub const SHARDS_MAX: u32 = 1_024;

/// A member's claims, by the key of their group.
pub(crate) type Claims = BTreeMap<u32, Arc<Claim>>;

/// What a member publishes about one group of shards (SHARD-1).
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Claim {
    pub(crate) count: u32,
    /// Whether the member gets a share of the division.
    pub(crate) is_open: bool,
    pub(crate) held: ShardSet,
    pub(crate) wanted: ShardSet,
    /// The length of the member's lease, which depends on its own configuration.
    pub(crate) lease: Duration,
}

impl Claim {
    /// Parses the key and the claim of a field such as `shards:KEY:32:open:222:0001:7000`.
    pub(crate) fn parse(field: &str) -> Option<(u32, Arc<Self>)> {
        let mut parts = field.strip_prefix("shards:")?.split(':');
        let key = parts.next()?.parse().ok()?;
        let claim = Self {
            count: parts.next()?.parse().ok()?,
            is_open: parts.next()? == "open",
            held: ShardSet::parse(parts.next()?)?,
            wanted: ShardSet::parse(parts.next()?)?,
            lease: Duration::from_millis(parts.next()?.parse::<u32>().ok()?.into()),
        };
        Some((key, Arc::new(claim)))
    }

    /// Returns whether the member holds any key of shard `number` of `count`.
    pub(crate) fn holds(&self, number: u32, count: u32) -> bool {
        self.overlaps(&self.held, number, count)
    }

    /// Returns whether the member holds or wants any key of shard `number` of `count`.
    pub(crate) fn blocks(&self, number: u32, count: u32) -> bool {
        self.holds(number, count) || self.overlaps(&self.wanted, number, count)
    }

    fn overlaps(&self, shards: &ShardSet, number: u32, count: u32) -> bool {
        if self.count == count {
            shards.contains(number)
        } else {
            !shards.is_empty()
        }
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            count,
            held,
            wanted,
            ..
        } = self;
        let state = if self.is_open { "open" } else { "closed" };
        let lease = self.lease.as_micros().div_ceil(1_000).min(u32::MAX.into());
        write!(f, "{count}:{state}:{held}:{wanted}:{lease}")
    }
}

/// A bitmap of shard numbers, with four to an element. A list of numbers would outgrow a datagram,
/// and fill slow uplinks during a deploy.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct ShardSet(Vec<u8>);

impl ShardSet {
    fn parse(text: &str) -> Option<Self> {
        let digits = text.chars().map(|it| Some(it.to_digit(16)? as u8));
        digits.collect::<Option<_>>().map(Self)
    }

    pub(crate) fn contains(&self, number: u32) -> bool {
        let digit = self.0.get(number as usize / 4);
        digit.is_some_and(|digit| digit & (1 << (number % 4)) != 0)
    }

    fn is_empty(&self) -> bool {
        self.0.iter().all(|digit| *digit == 0)
    }
}

impl FromIterator<u32> for ShardSet {
    fn from_iter<T: IntoIterator<Item = u32>>(numbers: T) -> Self {
        let mut digits = Vec::new();
        for number in numbers {
            let index = number as usize / 4;
            digits.resize(digits.len().max(index + 1), 0);
            digits[index] |= 1 << (number % 4);
        }
        Self(digits)
    }
}

impl fmt::Display for ShardSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|digit| write!(f, "{digit:x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SHARD-1
    #[test]
    fn text_form_is_stable_and_extensible() {
        let claim = Claim {
            count: 32,
            is_open: true,
            held: ShardSet::from_iter([0, 1, 7, 13]),
            wanted: ShardSet::from_iter([]),
            lease: Duration::from_secs(7),
        };
        assert_eq!(claim.to_string(), "32:open:3802::7000");
        let parsed = Claim::parse("shards:9:32:open:3802::7000:later");
        assert_eq!(parsed, Some((9, Arc::new(claim))));
        assert_eq!(Claim::parse("shards:9:32:open:38x2::7000"), None);
    }

    /// Rule: SHARD-3
    #[test]
    fn another_count_blocks_every_shard_unless_the_claim_is_empty() {
        let blocked = |field, count| {
            let (_, claim) = Claim::parse(field).unwrap();
            Vec::from_iter((0..count).filter(|number| claim.blocks(*number, count)))
        };
        assert_eq!(blocked("shards:9:4:open:1:4:7000", 4), [0, 2]);
        assert_eq!(blocked("shards:9:4:open:1::7000", 3), [0, 1, 2]);
        assert_eq!(blocked("shards:9:4:open::4:7000", 3), [0, 1, 2]);
        assert!(blocked("shards:9:4:open:0::7000", 3).is_empty());
    }
}
