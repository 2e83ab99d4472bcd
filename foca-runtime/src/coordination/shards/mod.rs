//! The decisions behind [`Election::shards`](crate::Election::shards), without a clock or a task.
//!
//! No member coordinates. Each computes the same [`division`] of the shards, and publishes what it
//! wants and holds as a [claim](crate::coordination::election::claim). A shard then takes these
//! steps ([`slot`]):
//!
//! ```text
//! the division gives it to us ──▶ wanted ──▶ offered ──▶ held ──▶ revoked ──▶ its guard is dropped
//! ```
//!
//! Two mechanisms keep a shard from having two holders:
//!
//! * Members that can communicate respect each other's claims ([`peers`]). A wish waits long enough
//!   to reach all of them.
//! * Members that cannot rely on time. A holder needs a [`lease`], which it renews with a quorum
//!   ([`renewals`]). Its peers respect its last claim until that lease must have ended.
//!
//! A [`group`] combines these for one name, and [`groups`] has the timer and the leave of all of a
//! node's groups. `docs/RULES.md` has the rules.

mod division;
pub(crate) mod group;
pub(crate) mod groups;
mod lease;
mod peers;
mod renewals;
mod report;
mod slot;
pub(crate) mod timing;
