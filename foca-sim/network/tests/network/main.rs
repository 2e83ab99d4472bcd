//! Tests of the network's public API, using a minimal ping-pong machine.

mod access;
mod bandwidth;
mod block;
mod boxed;
mod bursts;
mod clocks;
mod connections;
mod counters;
mod crash;
mod cuts;
mod determinism;
mod jitter;
mod links;
mod partition;
mod pause;
mod pinger;
mod places;
mod reordering;
mod run_until;
mod slow;
mod spin;
mod timers;
mod ttl;
