//! The protocol engine. Only this module coordinates changes across components.

pub(crate) mod apply_update;
pub(crate) mod commands;
pub(crate) mod confirm;
pub(crate) mod declare_down;
pub(crate) mod discovery;
pub(crate) mod extensions;
pub(crate) mod gossip;
pub(crate) mod inbox;
pub(crate) mod join_signals;
#[cfg(not(foca_small))]
mod late_members;
pub(crate) mod leave;
pub(crate) mod outbox;
pub(crate) mod pause_tolerance;
pub(crate) mod payload;
pub(crate) mod port_unreachable;
pub(crate) mod probe;
pub(crate) mod receive;
pub(crate) mod refute;
pub(crate) mod relay;
pub(crate) mod respond;
pub(crate) mod state_machine;
pub(crate) mod sync_apply;
pub(crate) mod sync_initiator;
pub(crate) mod sync_queries;
pub(crate) mod sync_responder;
pub(crate) mod timers;
pub(crate) mod transmit;
pub(crate) mod unverified_senders;
