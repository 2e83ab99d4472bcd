//! Six-bit tags that identify the member that raised a suspicion.

/// A tag that identifies the member that raised a suspicion: one of 63 values derived from its
/// address, or unknown.
///
/// Tags suffice to tell independent suspicions apart. Two members share a tag with probability
/// 1/63, and then count as one.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) struct Accuser(u8);

impl Accuser {
    pub(crate) const UNKNOWN: Self = Self(0);
    pub(crate) const MAX: u8 = 63;

    /// Creates the tag of a suspicion's accuser from the low six bits of `bits`.
    pub(crate) const fn from_bits(bits: u8) -> Self {
        Self(bits & Self::MAX)
    }

    pub(crate) const fn bits(self) -> u8 {
        self.0
    }

    /// Derives the tag that marks a member's suspicions from its encoded address. The hash is
    /// FNV-1a, so the tag is stable across restarts.
    pub(crate) fn from_addr(addr: &[u8]) -> Self {
        let hash = addr.iter().fold(0x811c_9dc5_u32, |hash, byte| {
            (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
        });
        Self(1 + (hash % u32::from(Self::MAX)) as u8)
    }

    /// Returns the bit that stands for this member in a bitmask of the members that suspect a peer,
    /// or zero if the member is unknown.
    pub(crate) const fn mask(self) -> u64 {
        (1 << self.0) & !1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SUS-10
    #[test]
    fn every_address_has_a_tag_and_few_share_one() {
        let mut tags = [0; 64];
        for addr in 0..6_300_u32 {
            let tag = Accuser::from_addr(&addr.to_be_bytes());
            assert_ne!(tag, Accuser::UNKNOWN);
            assert_eq!(Accuser::from_bits(tag.bits()), tag);
            tags[usize::from(tag.bits())] += 1;
        }
        assert!(tags[1..].iter().all(|count| (50..200).contains(count)));
        // The published test vector of FNV-1a for "foobar" is 0xbf9cf968.
        let tag = Accuser::from_addr(b"foobar");
        assert_eq!(u32::from(tag.bits()), 0xbf9c_f968 % 63 + 1);
    }
}
