//! Metadata, user events and queries.

mod api;
mod devices;
mod event_load;
mod nearest;
mod queries;
mod types;
