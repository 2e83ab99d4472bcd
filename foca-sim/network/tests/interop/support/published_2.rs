//! Nodes that run the published `foca` 2.0.0 with its postcard codec.

use std::num::NonZeroU32;

use foca as published;

use super::identity::TestIdentity;

mod random {
    pub(super) use chacha20::ChaCha8Rng as Random;
    pub(super) use chacha20::rand_core::SeedableRng;
}

#[path = "published.rs"]
mod adapter;

pub use adapter::Published;

/// Returns the recommended LAN configuration for a cluster of this size.
pub fn lan(members: u32) -> foca::Config {
    foca::Config::new_lan(NonZeroU32::new(members).expect("at least one member"))
}

/// Creates a node that has not joined a cluster.
pub fn published_node<I: TestIdentity>(
    identity: I,
    config: foca::Config,
    seed: u64,
) -> Published<I, foca::PostcardCodec> {
    Published::new(identity, config, foca::PostcardCodec, seed)
}
