//! Metadata, events and the secret of a member, in a version that has them.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::member::{Host, Name, moment};
use super::runtime::{NodeConfig, PostcardCodec};
use crate::mixed::Uses;

type Configuration = NodeConfig<Name, PostcardCodec>;

/// The secret of all members: 64 digits, as `foca-agent secret` makes them.
const SECRET: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

pub(super) fn configure(config: Configuration, uses: Uses) -> Configuration {
    match uses {
        Uses::Membership => config,
        Uses::Metadata => config.meta(&()),
        Uses::MetadataAndSecret => config.meta(&()).secret(SECRET),
    }
}

impl Host {
    pub(crate) const HAS_METADATA: bool = true;

    /// Tells the others a tag, as agents do.
    pub(crate) fn tag(&mut self, now: foca_runtime::Instant, key: &str, value: &str) {
        let tags = BTreeMap::from([(key, value)]);
        let told = self.node.set_meta(moment(now), &tags);
        told.expect("tags are short");
    }

    /// The metadata of a member as it knows it.
    pub(crate) fn metadata_of(&self, addr: &SocketAddr) -> Option<Vec<u8>> {
        self.node.meta_bytes(addr).map(|bytes| bytes.to_vec())
    }

    /// Datagrams of metadata and events that it could not use.
    pub(crate) fn malformed(&self) -> u64 {
        self.node.meta_stats().datagrams_malformed
    }

    pub(crate) fn send_event(&mut self, now: foca_runtime::Instant, number: u8) {
        let sent = self.node.send_event(moment(now), &number);
        sent.expect("one is not too many");
    }

    /// The events that it has received since the last call, in the order of their bytes.
    pub(crate) fn received(&mut self) -> Vec<Vec<u8>> {
        let events = std::iter::from_fn(|| self.node.poll_user_event());
        let mut received: Vec<_> = events.map(|event| event.bytes.to_vec()).collect();
        received.sort();
        received
    }
}
