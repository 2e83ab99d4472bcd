//! The difference between two byte strings.
//!
//! A delta alternates between literal bytes and ranges to copy from the old string, so it is small
//! wherever the changes are, and whether they insert, remove or move bytes.

use alloc::vec::Vec;

use foca_base::bytes::{take, take_varint};

use crate::config::VALUE_BYTES_MAX;

/// Size of the blocks of the old string that are searched for in the new one.
const BLOCK_BYTES: usize = 16;

/// Shorter matches are sent as literals, because a copy takes up to seven bytes.
const COPY_BYTES_MIN: usize = 8;

/// Returns the delta that turns `old` into `new`, in time linear in their lengths.
pub(super) fn encode(old: &[u8], new: &[u8]) -> Vec<u8> {
    // The offsets of blocks, by hash. The first one wins, because it starts the longest match in
    // repetitive data.
    let mut blocks = alloc::vec![0; old.len() / BLOCK_BYTES * 2 + 1];
    let slots = blocks.len();
    let slot = |bytes: &[u8]| Some(hash(*bytes.first_chunk()?) % slots);
    for offset in (0..old.len()).step_by(BLOCK_BYTES).rev() {
        if let Some(slot) = slot(&old[offset..]) {
            blocks[slot] = offset;
        }
    }

    let mut delta = Vec::new();
    // Where the latest copy ended, in each string.
    let (mut old_end, mut new_end) = (0, 0);
    let mut at = 0;
    while at < new.len() {
        let rest = &new[at..];
        // Bytes are often replaced by as many others, after which the strings continue alike.
        let aligned = old.len().min(old_end + at - new_end);
        let found = slot(rest).map_or(aligned, |slot| blocks[slot]);
        let matches = [aligned, found].map(|from| (common(old[from..].iter(), rest.iter()), from));
        let (len, from) = matches[0].max(matches[1]);
        if len < COPY_BYTES_MIN {
            at += 1;
            continue;
        }

        // A match is found at the start of a block, but may begin earlier.
        let before = common(old[..from].iter().rev(), new[new_end..at].iter().rev());
        push_bytes(&mut delta, &new[new_end..at - before]);
        push_varint(&mut delta, from - before);
        push_varint(&mut delta, before + len);
        at += len;
        (old_end, new_end) = (from + len, at);
    }

    push_bytes(&mut delta, &new[new_end..]);
    delta
}

/// Applies an untrusted delta. Returns `None` if it is malformed, or the result is too long.
pub(super) fn apply(old: &[u8], mut delta: &[u8]) -> Option<Vec<u8>> {
    let mut new = Vec::with_capacity(old.len());
    loop {
        new.extend_from_slice(take_bytes(&mut delta)?);
        if new.len() > VALUE_BYTES_MAX {
            return None;
        }
        if delta.is_empty() {
            return Some(new);
        }
        let from = old.get(take_varint(&mut delta)? as usize..)?;
        new.extend_from_slice(from.get(..take_varint(&mut delta)? as usize)?);
    }
}

/// Appends `bytes` after their length.
pub(super) fn push_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    push_varint(out, bytes.len());
    out.extend_from_slice(bytes);
}

pub(super) fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = take_varint(input)?;
    take(input, len as usize)
}

fn push_varint(out: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Returns the length of the common prefix.
fn common<'a>(old: impl Iterator<Item = &'a u8>, new: impl Iterator<Item = &'a u8>) -> usize {
    old.zip(new).take_while(|(old, new)| old == new).count()
}

/// A multiplicative hash. A collision only makes the delta longer.
const fn hash(block: [u8; BLOCK_BYTES]) -> usize {
    const ODD: u128 = 0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835;
    (u128::from_le_bytes(block).wrapping_mul(ODD) >> 96) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::Index;

    /// Replaces up to `removed` bytes at each position with others.
    fn edit(old: &[u8], edits: &[(Index, usize, Vec<u8>)]) -> Vec<u8> {
        let mut new = old.to_vec();
        for (at, removed, inserted) in edits {
            let at = at.index(new.len() + 1);
            new.splice(at..new.len().min(at + removed), inserted.iter().copied());
        }
        new
    }

    fn edits() -> impl Strategy<Value = Vec<(Index, usize, Vec<u8>)>> {
        vec((any::<Index>(), 0..99_usize, vec(any::<u8>(), 0..40)), 0..5)
    }

    /// Rule: 2.5
    #[test]
    fn delta_matches_the_specification() {
        let old = b"zone=a, role=cache, load=0.25, state=serving";
        let new = b"zone=a, role=cache, load=0.75, state=serving!";
        let delta = [0, 0, 27, 1, b'7', 28, 16, 1, b'!'];
        assert_eq!(encode(old, new), delta);
        assert_eq!(apply(old, &delta).as_deref(), Some(&new[..]));
        assert_eq!(apply(old, &[0, 28, 17, 0]), None, "beyond the old value");
        assert_eq!(apply(old, &delta[..7]), None, "no final literal");
    }

    #[test]
    fn result_is_limited_to_the_size_of_a_value() {
        let old = alloc::vec![7; VALUE_BYTES_MAX];
        let copy = [0, 0, 0xFF, 0xFF, 3];
        assert_eq!(apply(&old, &[&copy[..], &[0]].concat()), Some(old.clone()));
        assert_eq!(apply(&old, &[&copy[..], &[1, 7]].concat()), None);
        assert_eq!(apply(&old, &[&copy.repeat(9)[..], &[0]].concat()), None);
    }

    proptest! {
        #[test]
        fn edits_of_repetitive_data_round_trip(old in vec(0..2_u8, 0..400), edits in edits()) {
            let new = edit(&old, &edits);
            prop_assert_eq!(apply(&old, &encode(&old, &new)), Some(new));
        }

        #[test]
        fn delta_grows_with_the_edits_only(old in vec(any::<u8>(), 0..2_000), edits in edits()) {
            let new = edit(&old, &edits);
            let delta = encode(&old, &new);
            // Besides its 40 bytes, an edit can cut off a few blocks that are not found.
            prop_assert!(delta.len() <= 8 + 200 * edits.len(), "{}", delta.len());
            prop_assert_eq!(apply(&old, &delta), Some(new));
        }

        #[test]
        fn arbitrary_delta_applies_or_fails(old in vec(any::<u8>(), 0..20), delta in vec(0..9_u8, 0..20)) {
            let new = apply(&old, &delta);
            prop_assert!(new.is_none_or(|new| new.len() <= delta.len() * (old.len() + 1)));
        }
    }
}
