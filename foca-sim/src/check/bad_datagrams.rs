//! Generators for corrupted datagrams and requests from unknown peers.

use foca_codec::CheckedEnvelope;
use foca_core::{Envelope as _, Wire};

use super::identity::Id;
use super::trace::Ledger;
use super::wire::{HEADER_BYTES, TRAILER_BYTES};
use foca_sim_network::random::Dice;

/// Number of simulated unknown peers. They only send and never receive.
pub(crate) const UNKNOWN_PEERS: u16 = 20;

/// Address of the first unknown peer.
pub(crate) const FIRST_UNKNOWN_PEER: u16 = 60_000;

/// Returns a corrupted or random datagram that every receiver must reject.
pub(crate) fn garbage(rng: &mut Dice, wire: Wire, trace: &Ledger) -> Vec<u8> {
    let captured = trace.captured(rng.below(u64::MAX));
    let kind = rng.below(4);
    match (wire, captured) {
        // Only the native format has a checksum; a corrupted foca2 datagram could still be valid.
        (Wire::Native, Some((_, bytes))) if kind > 0 => corrupt(rng, kind, &bytes),
        _ => {
            let len = rng.below(1_500) as usize;
            let mut bytes: Vec<_> = (0..len).map(|_| rng.below(256) as u8).collect();
            if wire == Wire::Foca2 {
                // Start with an overlong varint, so that the bytes cannot decode by chance.
                let longest = bytes.len().min(5);
                bytes[..longest].fill(0xff);
            }
            bytes
        }
    }
}

fn corrupt(rng: &mut Dice, kind: u64, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let len = bytes.len() as u64;
    match kind {
        // The checksum detects up to three flipped bits.
        1 => {
            let bit = rng.below(len * 8);
            bytes[(bit / 8) as usize] ^= 1 << (bit % 8);
        }
        2 => bytes.truncate(rng.below(len) as usize),
        _ => bytes.extend([0; 3]),
    }
    bytes
}

/// Returns a well-formed request from an unknown peer to `to`.
pub(crate) fn from_unknown_peer(rng: &mut Dice, wire: Wire, to: Id) -> Vec<u8> {
    let from = Id::first(FIRST_UNKNOWN_PEER + rng.below(u64::from(UNKNOWN_PEERS)) as u16);
    let kind = rng.below(3);
    match wire {
        Wire::Foca2 => foca2_from(from, to, kind),
        Wire::Native => native_from(rng, from, to, kind),
    }
}

fn foca2_from(from: Id, to: Id, kind: u64) -> Vec<u8> {
    let mut bytes = vec![];
    put_identity(&mut bytes, from);
    put_varint(&mut bytes, 0);
    put_identity(&mut bytes, to);
    // Ping with a number, Announce, Gossip.
    match kind {
        0 => bytes.extend([0, 7]),
        1 => bytes.push(6),
        _ => bytes.push(8),
    }
    bytes
}

fn native_from(rng: &mut Dice, from: Id, to: Id, kind: u64) -> Vec<u8> {
    let mut bytes = vec![0; HEADER_BYTES];
    // Ping, Announce, Compare.
    bytes.push([0, 6, 12][kind as usize]);
    put_identity(&mut bytes, from);
    put_varint(&mut bytes, 0);
    match kind {
        1 => put_varint(&mut bytes, to.addr.into()),
        _ => put_identity(&mut bytes, to),
    }
    let mut words = [0, 1].map(|_| rng.below(u64::MAX).to_be_bytes());
    match kind {
        0 => bytes.extend(&words[0][..4]),
        1 => bytes.extend(words.iter().flat_map(|word| &word[..4])),
        _ => {
            // No address token, a nonce, no flags, and a comparison of all members.
            words[0][..4].fill(0);
            bytes.extend(words[0]);
            bytes.extend([0, 0]);
            bytes.extend(words[1]);
        }
    }
    bytes.extend([0; TRAILER_BYTES]);
    CheckedEnvelope::default().seal(&mut bytes);
    bytes
}

pub(crate) fn put_identity(bytes: &mut Vec<u8>, id: Id) {
    put_varint(bytes, id.addr.into());
    put_varint(bytes, id.life);
}

pub(crate) fn put_varint(bytes: &mut Vec<u8>, mut value: u32) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}
