//! Names and digests: keyed hashes that are the same at all members.

use core::hash::Hasher as _;

use foca_core::{Codec, Identity};
use siphasher::sip::SipHasher24;

/// The longest address with which a member can join.
const ADDR_BYTES_MAX: usize = 512;
/// The name of an event is the hash of identity, time and content. An identity that is longer than this is left out.
const ID_BYTES_MAX: usize = 1_024;

/// What an item is called: its high half is its position.
pub(crate) type Name = u64;

/// The bit of a name that tells events from metadata: the lowest of the position.
const EVENT: Name = 1 << 32;

pub(crate) const fn position(name: Name) -> u32 {
    (name >> 32) as u32
}

/// Whether this is the name of an event.
pub(crate) const fn is_event(name: Name) -> bool {
    name & EVENT != 0
}

pub(crate) struct Hashes {
    names: SipHasher24,
    digests: SipHasher24,
}

impl Hashes {
    /// `key` is [`Settings::reconciliation_key`](foca_core::Settings::reconciliation_key). The core uses it with 0 and 1.
    pub(crate) fn new(key: u64) -> Self {
        Self {
            names: SipHasher24::new_with_keys(key, 2),
            digests: SipHasher24::new_with_keys(key, 3),
        }
    }

    /// The name of the metadata of the member at this address.
    pub(crate) fn of_member<I: Identity, C: Codec<I>>(&self, codec: &C, addr: &I::Addr) -> Name {
        let mut bytes = [0; ADDR_BYTES_MAX];
        let len = codec.encode_addr(addr, &mut bytes).unwrap_or(0);
        let mut hasher = self.names;
        hasher.write(&bytes[..len]);
        hasher.finish() & !EVENT
    }

    /// The name of this event. A member that restarted may use a time again, so its content counts as well.
    pub(crate) fn of_event<I: Identity, C: Codec<I>>(
        &self,
        codec: &C,
        from: &I,
        time: u32,
        content: &[u8],
    ) -> Name {
        let mut bytes = [0; ID_BYTES_MAX];
        let len = codec.encode_identity(from, &mut bytes).unwrap_or(0);
        let mut hasher = self.names;
        hasher.write(&bytes[..len]);
        hasher.write(&time.to_le_bytes());
        hasher.write(content);
        hasher.finish() | EVENT
    }

    /// The digest of one version of an item.
    pub(crate) fn digest(&self, name: Name, generation: u64, version: u32, bytes: &[u8]) -> u32 {
        let mut hasher = self.digests;
        hasher.write(&name.to_le_bytes());
        hasher.write(&generation.to_le_bytes());
        hasher.write(&version.to_le_bytes());
        hasher.write(bytes);
        hasher.finish() as u32
    }
}
