//! The adapter that turns a serde format into a `Codec`.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A serde data format, such as postcard or bincode.
pub(crate) trait Format {
    /// Encodes `value` at the start of `out`. Returns its length, or `None` if it does not fit.
    fn write<T: Serialize>(&self, value: &T, out: &mut [u8]) -> Option<usize>;

    /// Decodes a value from the front of `input`, in any valid encoding. Leaves `input` unchanged
    /// on failure.
    fn take<T: DeserializeOwned>(&self, input: &mut &[u8]) -> Option<T>;

    /// Returns whether `value` encodes to exactly `bytes`, without using a buffer.
    fn encodes_to<T: Serialize>(&self, value: &T, bytes: &[u8]) -> bool;

    /// Decodes a value from the front of `input` if it is in the canonical encoding, the one that
    /// `write` produces.
    fn take_canonical<T>(&self, input: &mut &[u8]) -> Option<T>
    where
        T: Serialize + DeserializeOwned,
    {
        let mut rest = *input;
        let value = self.take(&mut rest);
        let taken = input.get(..input.len().checked_sub(rest.len())?)?;
        if !self.encodes_to(value.as_ref()?, taken) {
            return None;
        }
        *input = rest;
        value
    }
}

/// Implements `Codec` for a [`Format`]. The orphan rule forbids a blanket impl outside `foca-core`.
macro_rules! codec {
    ($codec:ty $(, $parameter:ident: $bound:ident)?) => {
        impl<I $(, $parameter: $bound)?> foca_core::Codec<I> for $codec
        where
            I: foca_core::Identity + Serialize + DeserializeOwned,
            I::Addr: Serialize + DeserializeOwned,
        {
            fn encode_identity(&self, identity: &I, out: &mut [u8]) -> Option<usize> {
                self.write(identity, out)
            }

            fn decode_identity(&self, input: &mut &[u8]) -> Option<I> {
                self.take_canonical(input)
            }

            fn encode_addr(&self, addr: &I::Addr, out: &mut [u8]) -> Option<usize> {
                self.write(addr, out)
            }

            fn decode_addr(&self, input: &mut &[u8]) -> Option<I::Addr> {
                self.take_canonical(input)
            }

            fn encode_header(&self, header: &foca_core::Header<&I>, out: &mut [u8]) -> Option<usize> {
                self.write(&$crate::foca2::Foca2Header::from_core(header)?, out)
            }

            fn decode_header(&self, input: &mut &[u8]) -> Option<foca_core::Header<I>> {
                self.take(input).map($crate::foca2::Foca2Header::into_core)
            }

            fn encode_member(&self, member: foca_core::Member<&I>, out: &mut [u8]) -> Option<usize> {
                self.write(&$crate::foca2::Foca2Member::from_core(member), out)
            }

            fn decode_member(&self, input: &mut &[u8]) -> Option<foca_core::Member<I>> {
                self.take(input).map($crate::foca2::Foca2Member::into_core)
            }
        }
    };
}
pub(crate) use codec;

/// Strips the prefix `bytes` from `expected`. Returns `None` if it does not match.
#[inline]
pub(crate) fn expect(expected: &mut &[u8], bytes: &[u8]) -> Option<()> {
    // Integers are only a few bytes long, so comparing inline is cheaper than calling `memcmp`.
    let (equal, rest) = match (*expected, bytes) {
        ([a, rest @ ..], [x]) => (a == x, rest),
        ([a, b, rest @ ..], [x, y]) => ((a, b) == (x, y), rest),
        ([a, b, c, rest @ ..], [x, y, z]) => ((a, b, c) == (x, y, z), rest),
        _ => (true, expected.strip_prefix(bytes)?),
    };
    equal.then(|| *expected = rest)
}
