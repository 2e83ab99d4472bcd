//! Resilience to corrupt and hostile input.

mod allocation;
mod corruption;
mod hostile_input;
mod rejection;
