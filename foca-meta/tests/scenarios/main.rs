//! Members with metadata and events in virtual time.

mod anti_entropy;
mod bandwidth;
mod fragmentation;
mod generations;
mod gossip;
mod limits;
mod queries;
mod support;
mod user_events;
