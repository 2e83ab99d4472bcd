//! Joining and rejoining a cluster.

mod address_validation;
mod announce;
mod feed;
mod periodic_announce;
mod seed_restart;
mod short_challenge;
mod signals;
