//! The network through its public interface, with a toy machine: one topic per file.

mod access;
mod bandwidth;
mod block;
mod bursts;
mod clocks;
mod run_until;
mod connections;
mod counters;
mod crash;
mod cuts;
mod determinism;
mod ttl;
mod jitter;
mod boxed;
mod links;
mod partition;
mod pause;
mod places;
mod reordering;
mod slow;
mod spin;
mod timers;
mod pinger;
