// These override the README's relative links, which lead nowhere in rustdoc.
//! [`docs/GUIDE.md`]: #manual
//! [`docs/SIMULATOR.md`]: #manual
//!
// The README's examples need the `runtime` feature.
#![cfg_attr(feature = "runtime", doc = include_str!("../README.md"))]
#![cfg_attr(
    feature = "runtime",
    doc = "
## API overview

* `Simulation`, with the feature `tokio`, runs a tokio application.
* A [`Network`] runs [`Machine`]s over [`Link`]s, and [`levels`] has the machines for foca.
* [`scenario`] runs scenario files, and [`check`] checks invariants under random faults.

## Manual

Paths such as `docs/GUIDE.md` name files in foca's source repository."
)]
#![cfg_attr(
    not(feature = "runtime"),
    doc = "A deterministic network simulator that runs in virtual time. Start with [`Network`]."
)]
#![forbid(unsafe_code)]
#![warn(missing_debug_implementations)]

#[cfg(feature = "scenario")]
pub mod check;
#[cfg(feature = "peers")]
pub mod peers;
#[cfg(feature = "cli")]
pub mod report;
#[cfg(feature = "scenario")]
pub mod scenario;
#[cfg(feature = "tokio")]
mod simulation;

pub use foca_core::Instant;
#[cfg(feature = "runtime")]
pub use foca_sim_network::levels;
pub use foca_sim_network::{
    Access, Bursts, DATAGRAM_BYTES_MAX, Entry, Journal, Link, Machine, Network, NodeStats,
    SOCKET_BUFFER_DATAGRAMS_MAX, Stats, TIMEOUTS_AT_ONCE_MAX, TRANSMITS_AT_ONCE_MAX, Watched,
    cluster, use_huge_pages,
};
#[cfg(feature = "cli")]
pub use foca_sim_papers as paper;
#[cfg(feature = "tokio")]
pub use simulation::{Host, Simulation};
