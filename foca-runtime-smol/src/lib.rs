// These override the README's relative links, which lead nowhere in rustdoc.
//! [`docs/GUIDE.md`]: #manual
//!
#![doc = include_str!("../README.md")]
//!
//! ## API overview
//!
//! * [`Addresses`] and [`NodeConfig`] configure a node, and [`join()`] starts it.
//! * [`Handle`] controls it: [`Handle::ready`], [`Handle::set_tag`], [`Handle::election`],
//!   [`Handle::send_event`], [`Handle::query`] and [`Handle::leave_gracefully`].
//! * [`Handle::view`] and [`Handle::watch`] give a [`View`], with a [`MemberView`] and a [`State`]
//!   for each member.
//! * [`foca_runtime`] documents the less common items.
//!
//! ## Manual
//!
//! Paths such as `docs/GUIDE.md` name files in foca's source repository.
#![forbid(unsafe_code)]

mod join;
mod socket;
mod spawn;
mod tcp_network;
mod time;

#[doc(inline)]
pub use foca_runtime::{
    Addresses, Change, ChangeKind, Config, Election, Ended, GoneReason, Handle, Identity,
    Leadership, Liveness, MemberView, NodeConfig, NodeId, PostcardCodec, Queries, Query,
    QueryError, Readiness, Ring, RosterChange, Secret, State, Transports, Update, Updates, View,
    crypto, error, io, limits, metadata, metrics, protocol, start,
};
// The rest is documented in `foca-runtime`, because rustdoc would list its deprecated names here.
#[doc(hidden)]
pub use foca_runtime::*;
pub use join::join;
pub use socket::SmolIo;
#[doc(hidden)]
#[deprecated(since = "0.1.2", note = "use `spawn`")]
pub use spawn::spawn as spawn_thread;
pub use spawn::{bind, spawn, spawn_transport};
pub use tcp_network::{SmolNetwork, SmolSockets, SmolStream, bind_transports, register};
pub use time::SmolTime;
