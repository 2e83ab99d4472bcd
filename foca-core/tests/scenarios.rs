//! The scenarios, one file per mechanism, in one program: each program of its own would compile the whole protocol
//! again.

use foca_core_support as support;

/// Counts per thread, so tests that run at the same time do not disturb each other.
#[global_allocator]
static ALLOCATOR: support::counting::Counting = support::counting::Counting;

mod anti_entropy;
mod config;
mod detector;
mod determinism;
mod events;
mod extensions;
mod footprint;
mod golden;
mod gossip;
mod identity;
mod join;
mod lifecycle;
mod membership;
mod partition;
mod properties;
mod receive;
mod robustness;
mod scaling;
