//! A deterministic network in virtual time. `foca-sim` exports all of it: depend on that crate.
#![forbid(unsafe_code)]

mod access_link;
mod address_table;
mod timers;
mod burst_loss;
pub mod cluster;
mod partition;
mod huge_pages;
#[cfg(feature = "runtime")]
pub mod levels;
mod link;
mod machine;
mod medium;
mod network;
mod process;
#[doc(hidden)]
pub mod random;
mod event_queue;
mod stats;
mod trace_hash;
mod journal;

pub use access_link::Access;
pub use burst_loss::Bursts;
pub use huge_pages::use_huge_pages;
pub use link::Link;
pub use machine::Machine;
pub use network::{DATAGRAM_BYTES_MAX, Network, SOCKET_BUFFER_DATAGRAMS_MAX};
pub use process::{TIMEOUTS_AT_ONCE_MAX, TRANSMITS_AT_ONCE_MAX};
pub use stats::{NodeStats, Stats};
pub use journal::{Entry, Journal, Watched};
