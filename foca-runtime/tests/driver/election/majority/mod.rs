//! Elections by majority on real drivers.

mod fleet;
mod rules;
mod search;
