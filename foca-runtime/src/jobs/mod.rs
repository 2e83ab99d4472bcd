//! The decisions behind [`Election::every`](crate::Election::every), without a clock or a task.
//!
//! Members exchange no messages about ticks. They agree on who runs one by timing:
//!
//! ```text
//! the tick             CONFIRM_AFTER                    HOLD_FOR
//! |--------------------|--------------------------------|---------------->
//! the leader runs it   followers that still see that    the leader may
//!                      leader forget the tick           hand over
//! ```
//!
//! So a follower still has a tick at a graceful handover only if the leader has not run it. The two
//! gaps absorb clock skew and latency. For a tick that had to wait, both count from the election.

pub(crate) mod job;
mod schedule;
pub(crate) mod scheduler;
#[cfg(test)]
mod tests;
