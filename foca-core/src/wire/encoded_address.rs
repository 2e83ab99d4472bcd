//! Stack-allocated address encoding, for hashing.

use crate::{Codec, Identity};

/// Maximum encoded address size that address validation and anti-entropy support.
pub(crate) const ADDR_BYTES_MAX: usize = 512;

/// Size of the buffer tried first, which avoids zeroing a large one for typical addresses.
const ADDR_BYTES_SHORT: usize = 32;

/// Calls `act` with the encoded address, or with `None` if it is too long.
pub(crate) fn with_encoded_addr<I: Identity, C: Codec<I>, R>(
    codec: &C,
    addr: &I::Addr,
    act: impl FnOnce(Option<&[u8]>) -> R,
) -> R {
    let mut short = [0; ADDR_BYTES_SHORT];
    let mut long;
    let bytes = match codec.encode_addr(addr, &mut short) {
        Some(len) => short.get(..len),
        None => {
            long = [0; ADDR_BYTES_MAX];
            let len = codec.encode_addr(addr, &mut long);
            len.and_then(|len| long.get(..len))
        }
    };
    act(bytes)
}
