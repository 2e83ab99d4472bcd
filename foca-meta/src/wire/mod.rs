//! The wire format of metadata, events and queries, as specified in `docs/PROTOCOL.md`.

pub(crate) mod entry;
#[cfg(test)]
mod golden;
pub(crate) mod query;
