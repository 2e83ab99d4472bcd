//! The driver over a simulated socket in virtual time: no executor, no thread, no real clock.

mod asking;
mod blocked_socket;
mod cluster;
mod commands;
mod election;
mod ending;
mod events;
mod gone;
mod goodbye;
mod joining;
mod leading;
mod liveness;
mod log;
mod metadata;
mod mock_io;
mod os_errors;
mod prometheus;
mod questions;
mod reading_first;
mod ready;
mod shutting_down;
mod sim;
mod socket_errors;
mod stalled_process;
mod watching;
mod yielding;
