//! `Election::every` on real drivers.

pub(super) mod cluster;
mod evidence;
mod receipts;
mod runs;
mod search;
