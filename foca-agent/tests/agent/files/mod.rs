//! The files and sockets that an agent creates.

mod hung_start;
mod member_file;
mod restart;
#[cfg(target_os = "linux")]
mod socket_directory;
mod state_file;
#[cfg(target_os = "linux")]
mod write_errors;
