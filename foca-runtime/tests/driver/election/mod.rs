//! Leader election.

mod faults;
mod leading;
mod progress;
mod several;
