//! Joining a cluster.

mod added_seeds;
mod cold_starts;
mod conflict;
mod isolated;
mod late_seeds;
mod many_seeds;
mod messages;
mod newcomers;
mod ready;
mod seed_aliases;
mod slow_tags;
mod stalls;
