//! The protocol machine. Only files in this folder change more than one part of it.

pub(crate) mod answer_strangers;
pub(crate) mod apply_compared;
pub(crate) mod apply_update;
pub(crate) mod commands;
pub(crate) mod confirm;
pub(crate) mod declare_down;
pub(crate) mod extensions;
pub(crate) mod gossip;
pub(crate) mod inbox;
pub(crate) mod join_signals;
pub(crate) mod leave;
pub(crate) mod machine;
pub(crate) mod outbox;
pub(crate) mod payload;
pub(crate) mod probe;
pub(crate) mod receive;
pub(crate) mod refused;
pub(crate) mod refute;
pub(crate) mod relay;
pub(crate) mod respond;
pub(crate) mod search_members;
pub(crate) mod sync_answer;
pub(crate) mod sync_ask;
pub(crate) mod sync_questions;
pub(crate) mod timers;
pub(crate) mod transmit;
