//! Pre-encoding of the local identity, which appears in every datagram.

use alloc::vec::Vec;

use crate::{Codec, Identity};

/// Initial buffer size, doubled until the identity fits.
const BYTES_MIN: usize = 64;
/// Maximum buffer size. No datagram could carry a larger identity.
const BYTES_MAX: usize = 1 << 16;

/// Encodes an identity. Returns an empty vector on failure.
pub(crate) fn encoded_identity<I: Identity, C: Codec<I>>(codec: &C, id: &I) -> Vec<u8> {
    let mut room = BYTES_MIN;
    while room <= BYTES_MAX {
        let mut bytes = alloc::vec![0; room];
        if let Some(len) = codec.encode_identity(id, &mut bytes) {
            bytes.truncate(len);
            bytes.shrink_to_fit();
            return bytes;
        }
        room *= 2;
    }
    Vec::new()
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::SocketAddrV4;

    /// A codec that encodes an address as `port` zero bytes.
    struct Zeros;

    impl Codec<SocketAddrV4> for Zeros {
        fn encode_identity(&self, identity: &SocketAddrV4, out: &mut [u8]) -> Option<usize> {
            let len = identity.port().into();
            out.get_mut(..len)?.fill(0);
            Some(len)
        }

        fn decode_identity(&self, _: &mut &[u8]) -> Option<SocketAddrV4> {
            None
        }

        fn encode_addr(&self, _: &SocketAddrV4, _: &mut [u8]) -> Option<usize> {
            None
        }

        fn decode_addr(&self, _: &mut &[u8]) -> Option<SocketAddrV4> {
            None
        }
    }

    #[test]
    fn encoded_identity_has_any_length() {
        for len in [0, 1, 63, 64, 65, 1_000, 65_535] {
            let id = SocketAddrV4::new([10, 0, 0, 1].into(), len);
            assert_eq!(encoded_identity(&Zeros, &id), alloc::vec![0; len.into()]);
        }
    }
}
