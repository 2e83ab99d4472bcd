//! Reference implementation of anti-entropy digests, written from `docs/PROTOCOL.md`.

use foca_codec::PostcardCodec;
use foca_core::{Codec, Identity, Member, State};

use crate::Node;
use crate::anti_entropy::{FULL_RANGE, Record, Span};

/// Returns a record's position in the hashed address space, and its digest.
pub fn summary<I: Identity>(key: u64, member: &Member<I>) -> (u32, u64)
where
    PostcardCodec: Codec<I>,
{
    let mut out = [0; 512];
    let length = PostcardCodec.encode_addr(member.id.addr(), &mut out);
    let address = siphash([key, 0], &out[..length.expect("address fits the buffer")]);
    let is_tombstone = matches!(member.state, State::Down | State::Left);
    let mut record = address.to_le_bytes().to_vec();
    record.extend(member.id.generation().to_le_bytes());
    record.extend(member.incarnation.to_le_bytes());
    record.push(is_tombstone.into());
    ((address >> 32) as u32, siphash([key, 1], &record))
}

/// A member record with its position and digest.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ViewEntry<I> {
    pub position: u32,
    pub digest: u64,
    pub member: Member<I>,
}

/// A node's member records with their digests, sorted by position.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct View<I> {
    key: u64,
    records: Vec<ViewEntry<I>>,
}

impl<I: Identity> View<I>
where
    PostcardCodec: Codec<I>,
{
    pub fn new(key: u64, members: impl IntoIterator<Item = Member<I>>) -> Self {
        let entry = |member| {
            let (position, digest) = summary(key, &member);
            ViewEntry {
                position,
                digest,
                member,
            }
        };
        let mut records: Vec<_> = members.into_iter().map(entry).collect();
        records.sort_by_key(|entry| entry.position);
        Self { key, records }
    }

    /// Builds the view of `node`, which includes the node's own record.
    pub fn from_node(node: &Node<I>) -> Self {
        let local = Member {
            id: node.identity().clone(),
            incarnation: node.incarnation(),
            state: State::Alive,
        };
        let others = node.all_members().cloned();
        Self::new(node.config().reconciliation_key, others.chain([local]))
    }

    pub fn within(&self, span: Span) -> impl Iterator<Item = &ViewEntry<I>> {
        let within = move |position| span.0 <= position && position <= span.1;
        self.records
            .iter()
            .filter(move |entry| within(entry.position))
    }

    pub fn sum(&self, span: Span) -> u64 {
        let digests = self.within(span).map(|entry| entry.digest);
        digests.fold(0, u64::wrapping_add)
    }

    pub fn total(&self) -> u64 {
        self.sum(FULL_RANGE)
    }

    /// Returns the digest of each range, truncated to 32 bits as on the wire.
    pub fn sums(&self, spans: &[Span]) -> Vec<u32> {
        spans.iter().map(|span| self.sum(*span) as u32).collect()
    }

    /// Returns the members in `span` for which `known_records` has no equal record.
    pub fn lacking(&self, span: Span, known_records: &[Record<I>]) -> Vec<Member<I>> {
        let known: Vec<_> = known_records
            .iter()
            .map(|known_records| summary(self.key, &known_records.member).1)
            .collect();
        self.within(span)
            .filter(|entry| !known.contains(&entry.digest))
            .map(|entry| entry.member.clone())
            .collect()
    }
}

pub fn siphash([k0, k1]: [u64; 2], bytes: &[u8]) -> u64 {
    let mut state = [
        k0 ^ 0x736f_6d65_7073_6575,
        k1 ^ 0x646f_7261_6e64_6f6d,
        k0 ^ 0x6c79_6765_6e65_7261,
        k1 ^ 0x7465_6462_7974_6573,
    ];
    let mut padded = bytes.to_vec();
    padded.resize(bytes.len() / 8 * 8 + 7, 0);
    padded.push(bytes.len() as u8);
    for word in padded.chunks_exact(8) {
        let word = u64::from_le_bytes(word.try_into().expect("eight bytes"));
        state[3] ^= word;
        (0..2).for_each(|_| round(&mut state));
        state[0] ^= word;
    }
    state[2] ^= 0xff;
    (0..4).for_each(|_| round(&mut state));
    state.iter().fold(0, |all, word| all ^ word)
}

fn round([a, b, c, d]: &mut [u64; 4]) {
    let mix = |x: &mut u64, y: &mut u64, by: u32| {
        *x = x.wrapping_add(*y);
        *y = y.rotate_left(by) ^ *x;
    };
    mix(a, b, 13);
    *a = a.rotate_left(32);
    mix(c, d, 16);
    mix(a, d, 21);
    mix(c, b, 17);
    *c = c.rotate_left(32);
}
