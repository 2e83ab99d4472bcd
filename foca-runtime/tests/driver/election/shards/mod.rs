//! Shards on real drivers.

mod rules;
mod search;
mod service;
