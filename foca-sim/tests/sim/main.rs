//! The integration tests, in one program because each would compile the protocol again.

mod agent_level;
mod cli;
mod custom_members;
mod graceful_leave;
mod huge_pages;
mod job_traffic;
mod key_rotation;
mod levels;
mod nearest;
mod paper;
mod places;
mod ready_metadata;
mod rollouts;
mod scenario;
mod tcp_connections;
mod warnings;
