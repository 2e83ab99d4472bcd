//! The engine's part in elections, jobs and shards: it feeds them, and carries out their decisions.
//!
//! The rest of the engine and the driver call only the methods in [`events`] and [`leave`].

mod election;
mod events;
mod leave;
mod member_table;
mod shards;
pub(super) mod state;
