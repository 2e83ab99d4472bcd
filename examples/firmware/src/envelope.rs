//! Datagram envelope selection: encrypted if the firmware is built with a secret, checksummed
//! otherwise.

use alloc::boxed::Box;

use foca_codec::{CheckedEnvelope, ClusterTag, SealedEnvelope, SealingKey};
use foca_core::{Envelope, Instant};

/// The cluster secret, read from `FOCA_SECRET` at build time.
const SECRET: Option<[u8; 32]> = match option_env!("FOCA_SECRET") {
    Some(hex) => Some(key(hex.trim_ascii().as_bytes())),
    None => None,
};

/// Maximum number of recent datagrams remembered for replay protection.
const RECENT_MAX: usize = 512;

/// Maximum heap usage of replay protection, in bytes.
pub const HEAP_BYTES: usize = match SECRET {
    Some(_) => 16 * 1_024,
    None => 0,
};

/// Creates the envelope. `random` must be unpredictable, and independent of the protocol's seed
/// because every datagram exposes it.
pub fn new(now: Instant, random: u64) -> Box<dyn Envelope> {
    let Some(secret) = SECRET else {
        return Box::new(CheckedEnvelope::default());
    };
    let key = SealingKey::new(&secret, ClusterTag::DEFAULT);
    let mut number = [0; 12];
    number[..8].copy_from_slice(&random.to_be_bytes());
    // Without a wall clock, start at minute 0. The cluster's first response corrects it.
    let envelope = SealedEnvelope::new([key], now, 0, number).expect("one key");
    Box::new(envelope.with_recent_max(RECENT_MAX))
}

/// Parses a hexadecimal key at compile time. Invalid input fails the build.
const fn key(hex: &[u8]) -> [u8; 32] {
    assert!(
        hex.len() == 64,
        "FOCA_SECRET must have 64 hexadecimal digits"
    );
    let mut key = [0; 32];
    let mut index = 0;
    while index < hex.len() {
        let digit = match hex[index] {
            digit @ b'0'..=b'9' => digit - b'0',
            digit @ b'a'..=b'f' => digit - b'a' + 10,
            digit @ b'A'..=b'F' => digit - b'A' + 10,
            _ => panic!("FOCA_SECRET must have 64 hexadecimal digits"),
        };
        key[index / 2] = key[index / 2] << 4 | digit;
        index += 1;
    }
    key
}
