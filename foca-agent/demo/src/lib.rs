//! `foca-agent demo`: a cluster on loopback UDP sockets, in one process.

mod cluster;
mod event_loop;
mod layout;
mod row;
mod scenario;
mod style;
mod summary;
mod terminal;
mod timeline;

pub(crate) use scenario::demo;
