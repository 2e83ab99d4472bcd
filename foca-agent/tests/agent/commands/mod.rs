//! The commands other than `run`.

mod control;
mod demo;
mod embedded;
mod forget;
mod isolated;
mod keys;
mod lead;
mod moves;
mod operating;
mod query;
mod query_results;
mod roster;
mod standby;
mod wait;
