//! The functions of `metadata.rs` for a released version without metadata and events.

use std::net::SocketAddr;

use super::member::Host;

impl Host {
    pub(crate) const HAS_METADATA: bool = false;

    pub(crate) fn tag(&mut self, _: foca_runtime::Instant, _: &str, _: &str) {}

    pub(crate) fn metadata_of(&self, _: &SocketAddr) -> Option<Vec<u8>> {
        None
    }

    pub(crate) fn malformed(&self) -> u64 {
        0
    }

    pub(crate) fn send_event(&mut self, _: foca_runtime::Instant, _: u8) {}

    pub(crate) fn received(&mut self) -> Vec<Vec<u8>> {
        Vec::new()
    }
}
