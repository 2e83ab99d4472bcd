//! `Election::every` on real drivers.

mod cluster;
mod receipts;
mod runs;
mod search;
