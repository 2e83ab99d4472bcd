//! An independent parser for the sender field of a datagram, following `docs/PROTOCOL.md`.
//!
//! It does not use the decoder of `foca-core`, because that decoder is part of the code under test.

use foca_core::MAGIC;

use super::identity::Id;

/// Size in bytes of the header that precedes the payload of a native datagram.
pub(crate) const HEADER_BYTES: usize = 7;
/// Size in bytes of the checksum that follows the payload of a native datagram.
pub(crate) const TRAILER_BYTES: usize = 4;

/// Returns a datagram's sender and incarnation, or `None` if it is malformed.
pub(crate) fn sender(datagram: &[u8]) -> Option<(Id, u32)> {
    let mut input = if datagram.starts_with(&MAGIC) {
        let end = datagram.len().checked_sub(TRAILER_BYTES)?;
        // The kind of the message follows the envelope.
        datagram.get(HEADER_BYTES + 1..end)?
    } else {
        datagram
    };
    let id = take_identity(&mut input)?;
    Some((id, take_varint(&mut input)?))
}

/// Reads a postcard-encoded identity: two varints.
pub(crate) fn take_identity(input: &mut &[u8]) -> Option<Id> {
    let addr = u16::try_from(take_varint(input)?).ok()?;
    Some(Id {
        addr,
        life: take_varint(input)?,
    })
}

/// Reads an unsigned LEB128 of at most 32 bits.
pub(crate) fn take_varint(input: &mut &[u8]) -> Option<u32> {
    let mut value = 0_u64;
    for shift in (0..35).step_by(7) {
        let (byte, rest) = input.split_first()?;
        *input = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if *byte < 0x80 {
            return u32::try_from(value).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sender_is_read_on_either_wire() {
        let id = Id {
            addr: 300,
            life: 129,
        };
        let header = [0xac, 2, 0x81, 1, 5];
        assert_eq!(sender(&header), Some((id, 5)));
        // Magic, version, tag, kind, sender, the rest of the payload, checksum.
        let mut native = vec![0xf0, 0xca, 1, 0, 0, 0, 0, 8];
        native.extend(header);
        native.extend([9, 9, 1, 2, 3, 4]);
        assert_eq!(sender(&native), Some((id, 5)));
        assert_eq!(sender(&native[..12]), None);
        assert_eq!(sender(&[0xff; 9]), None);
    }
}
