//! Digests of the membership view, for anti-entropy.

use core::hash::Hasher as _;

use siphasher::sip::SipHasher24;

use crate::wire::encoded_address::with_encoded_addr;
use crate::{Codec, Identity, Member};
use foca_base::range_sums::{Item, RangeSums};

/// Digests of the member records that anti-entropy compares, including the local node's. Empty if
/// anti-entropy is disabled.
///
/// Hashes are keyed and platform-independent: addresses are hashed in their codec encoding, and
/// integers with a fixed width. `docs/PROTOCOL.md` specifies the bytes.
pub(crate) struct DigestView {
    is_kept: bool,
    /// Record digests ordered by position, which is a hash of the address.
    pub(crate) ranges: RangeSums,
    addresses: SipHasher24,
    records: SipHasher24,
}

impl DigestView {
    /// Creates an empty set of anti-entropy digests with this hash key. `None` disables
    /// anti-entropy, and the set then stays empty.
    pub(crate) fn new(key: Option<u64>) -> Self {
        let hasher = |number| SipHasher24::new_with_keys(key.unwrap_or(0), number);
        Self {
            is_kept: key.is_some(),
            ranges: RangeSums::new(),
            addresses: hasher(0),
            records: hasher(1),
        }
    }

    /// Updates the digest for `key`, or removes it if `record` is `None`.
    pub(crate) fn set<I: Identity, C: Codec<I>>(
        &mut self,
        codec: &C,
        key: u32,
        record: Option<Member<&I>>,
    ) {
        if cfg!(foca_small) || !self.is_kept {
            return;
        }
        match record {
            Some(record) => self.ranges.set(key, self.item(codec, record)),
            None => self.ranges.remove(key),
        }
    }

    /// Returns the position of this key's member on the ring of address hashes.
    pub(crate) fn position(&self, key: u32) -> Option<u32> {
        Some(self.ranges.get(key)?.position)
    }

    /// Returns the stored digest of the record with this key.
    pub(crate) fn digest(&self, key: u32) -> Option<u64> {
        Some(self.ranges.get(key)?.digest)
    }

    /// Computes the digest of a record without storing it.
    pub(crate) fn digest_of<I: Identity, C: Codec<I>>(&self, codec: &C, record: Member<&I>) -> u64 {
        self.item(codec, record).digest
    }

    fn item<I: Identity, C: Codec<I>>(&self, codec: &C, record: Member<&I>) -> Item {
        // Addresses that are too long share one hash.
        let address = with_encoded_addr(codec, record.id.addr(), |bytes| {
            self.address(bytes.unwrap_or_default())
        });
        let is_departed = !record.state.is_active();
        self.record(
            address,
            record.id.generation(),
            record.incarnation,
            is_departed,
        )
    }

    /// Hashes an encoded address. The high 32 bits of the hash are the member's position in the
    /// digest tree.
    fn address(&self, bytes: &[u8]) -> u64 {
        let mut hasher = self.addresses;
        hasher.write(bytes);
        hasher.finish()
    }

    /// Computes a member record's digest and its position in the digest tree, given the hash of its
    /// address.
    fn record(&self, address: u64, generation: u64, incarnation: u32, is_departed: bool) -> Item {
        let mut bytes = [0; 21];
        bytes[..8].copy_from_slice(&address.to_le_bytes());
        bytes[8..16].copy_from_slice(&generation.to_le_bytes());
        bytes[16..20].copy_from_slice(&incarnation.to_le_bytes());
        bytes[20] = u8::from(is_departed);
        let mut hasher = self.records;
        hasher.write(&bytes);
        Item {
            position: (address >> 32) as u32,
            digest: hasher.finish(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vector from the SipHash paper: bytes 0 to 14 under the key 0 to 15.
    /// Rule: REC-1
    #[test]
    fn hash_is_siphash_2_4() {
        let mut hasher = SipHasher24::new_with_key(&core::array::from_fn(|byte| byte as u8));
        hasher.write(&core::array::from_fn::<u8, 15, _>(|byte| byte as u8));
        assert_eq!(hasher.finish(), 0xa129_ca61_49be_45e5);
    }

    /// Rule: REC-1
    #[test]
    fn digest_depends_on_the_record_and_position_on_the_address() {
        let digests = DigestView::new(Some(7));
        let address = digests.address(b"address");
        let base = digests.record(address, 1, 2, false);
        for other in [
            digests.record(address, 2, 2, false),
            digests.record(address, 1, 3, false),
            digests.record(address, 1, 2, true),
        ] {
            assert_ne!(other.digest, base.digest);
            assert_eq!(other.position, base.position);
        }
        assert_ne!(DigestView::new(Some(8)).address(b"address"), address);
        assert_ne!(digests.address(b"another"), address);
    }
}
