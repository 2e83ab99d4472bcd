//! The decisions behind [`Election::every`](crate::Election::every), without a clock or a task.
//!
//! The leader publishes a *receipt* for each job in its election record: the latest tick that it
//! has begun or skipped. Every candidate keeps the later ticks in its [`backlog`], and runs them if
//! it is elected. On the leader, a tick takes these steps:
//!
//! ```text
//! it is due ──▶ some candidates respond to a ping ──▶ its receipt is sent ──▶ the job starts
//! ```
//!
//! Without the ping, a leader that is cut off would begin ticks whose receipts reach no peer.
//! `docs/RULES.md` has the rules.

mod backlog;
pub(crate) mod job;
mod schedule;
pub(crate) mod scheduler;
#[cfg(test)]
mod tests;
