//! The public types of elections, periodic jobs and shards.

// The documentation of `Election` lists the methods in the order of these modules. Blank lines keep
// rustfmt from sorting them.
pub(crate) mod election;

pub(crate) mod jobs;

mod ring;

pub(crate) mod shards;

mod metrics;
mod scheduling;
