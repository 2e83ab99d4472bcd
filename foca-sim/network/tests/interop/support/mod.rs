//! Test support: node adapters for each implementation, and simulated clusters.
#![allow(dead_code, unreachable_pub, reason = "each scenario uses its part")]

pub mod broadcast_store;
pub mod cluster;
pub mod identity;
pub mod ours;
pub mod peer;
pub mod published_019;
pub mod published_2;
pub mod suspicion_log;

use std::time::Duration;

use foca_core::Instant;

pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub const fn at(seconds: u64) -> Instant {
    Instant::from_micros(seconds * 1_000_000)
}
