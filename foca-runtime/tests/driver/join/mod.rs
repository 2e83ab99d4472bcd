//! Joining a cluster.

mod added_seeds;
mod conflict;
mod messages;
mod newcomers;
mod ready;
mod seed_aliases;
