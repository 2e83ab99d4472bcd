//! Integration tests for `foca-core`. They share one binary because each additional binary would
//! compile the protocol again.

use foca_core_support as support;

/// Tracks allocations per thread, so concurrent tests do not affect each other's measurements.
#[global_allocator]
static ALLOCATOR: support::counting::Counting = support::counting::Counting;

mod anti_entropy;
mod config;
mod defaults;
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
mod links;
mod membership;
mod partition;
mod properties;
mod receive;
mod robustness;
mod scaling;
