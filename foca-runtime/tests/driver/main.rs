//! Driver tests on a simulated socket in virtual time, without an executor.

mod cluster;
mod election;
mod fast_preset;
mod golden;
mod handle;
mod health;
mod join;
mod leave;
mod metadata;
mod socket;
mod support;
mod tcp;

/// Tracks allocations per thread, so concurrent tests do not affect each other's measurements.
#[global_allocator]
static ALLOCATOR: foca_core_support::counting::Counting = foca_core_support::counting::Counting;
