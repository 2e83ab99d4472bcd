//! Joining and rejoining a cluster.

mod address_validation;
mod announce;
mod feed;
mod periodic_announce;
mod signals;
