//! `foca-agent demo`: a cluster on loopback UDP sockets, in one process.

mod cluster;
mod frame;
mod paint;
mod row;
mod screen;
mod script;
mod stage;
mod story;
mod summary;

pub use script::demo;
