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
