//! The fencing token of the local node.

use std::hash::{DefaultHasher, Hash, Hasher};

use crate::coordination::election::member_key::MemberKey;

/// Range of the jitter added when a fencing token is raised, so that the two sides of a partition
/// do not pick the same value.
const SPREAD: u64 = 1 << 18;

/// A monotonically increasing fencing token.
pub(crate) struct Token {
    value: u64,
    /// Seeds the jitter of token increases, so that it differs between nodes and between restarts.
    salt: (MemberKey, u64),
}

impl Token {
    /// Creates the initial fencing token, which equals the node's generation.
    pub(crate) const fn new(addr: MemberKey, generation: u64) -> Self {
        Self {
            value: generation,
            salt: (addr, generation),
        }
    }

    pub(crate) const fn value(&self) -> u64 {
        self.value
    }

    /// Raises the token above `floor` if necessary. Returns whether it changed.
    pub(crate) fn raise_above(&mut self, floor: u64) -> bool {
        if self.value > floor {
            return false;
        }
        let mut hasher = DefaultHasher::new();
        (self.salt, floor).hash(&mut hasher);
        self.value = floor.saturating_add(1 + hasher.finish() % SPREAD);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    fn token(port: u16) -> Token {
        Token::new(
            MemberKey::Socket(([10, 0, 0, 1], port).into()),
            NOW + u64::from(port),
        )
    }

    #[test]
    fn two_sides_that_outbid_each_other_keep_their_magnitude() {
        let mut sides = [token(1), token(2)];
        let mut stored = 0;
        for _ in 0..10_000 {
            for side in &mut sides {
                side.raise_above(stored);
                stored = side.value();
            }
        }
        assert!(stored < NOW + NOW / 50, "{stored}");
    }
}
