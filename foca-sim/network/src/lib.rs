//! A deterministic, discrete-event network simulator that runs in virtual time.
//!
//! This is an internal part of `foca-sim`, which re-exports its API. Depend on that crate instead.
//!
//! Create a [`Network`], insert state machines that implement [`Machine`], inject faults, and
//! advance the clock with [`Network::run_for`]. The documentation of `foca-sim` has longer
//! examples.
//!
//! ```
//! use std::time::Duration;
//!
//! use foca_sim_network::{Link, Machine, Network};
//!
//! let lossy = Link { loss_per_million: 100_000, ..Link::default() };
//! let mut network = Network::<Box<dyn Machine<Addr = u8>>>::new(42).with_link(lossy);
//! let start = network.now();
//! network.run_for(Duration::from_secs(3_600));
//! assert_eq!(network.now(), start + Duration::from_secs(3_600));
//! ```
#![forbid(unsafe_code)]
#![warn(missing_debug_implementations)]

mod access_link;
mod address_table;
mod burst_loss;
pub mod cluster;
mod event_queue;
mod huge_pages;
mod journal;
#[cfg(feature = "runtime")]
pub mod levels;
mod link;
mod machine;
mod medium;
mod network;
mod partition;
mod process;
#[doc(hidden)]
pub mod random;
mod stats;
mod timers;
mod trace_hash;

pub use access_link::Access;
pub use burst_loss::Bursts;
pub use huge_pages::use_huge_pages;
pub use journal::{Entry, Journal, Watched};
pub use link::Link;
pub use machine::Machine;
pub use network::{DATAGRAM_BYTES_MAX, Network, SOCKET_BUFFER_DATAGRAMS_MAX};
pub use process::{TIMEOUTS_AT_ONCE_MAX, TRANSMITS_AT_ONCE_MAX};
pub use stats::{NodeStats, Stats};
