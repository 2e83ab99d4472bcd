//! Additions to the seeds of a running node, and the status of each seed.

use std::net::SocketAddr;

use foca_core::{Broadcasts, Codec, Instant};

use crate::node::Node;
use crate::{Address as _, Addressable};

/// The status of one of a node's seeds.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
#[non_exhaustive]
pub enum SeedStatus {
    /// The name has not resolved to a usable address.
    Unresolved,
    /// The seed is this node itself.
    Local,
    /// The seed has not responded, or has since departed.
    Unresponsive,
    /// The seed is an active peer. A seed host name is active if any of its addresses is.
    Active,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Adds seeds. See [`Handle::add_seeds`](crate::Handle::add_seeds).
    pub fn add_seeds(&mut self, now: Instant, addrs: impl IntoIterator<Item = I::Addr>) {
        for addr in addrs {
            self.seeds.add(I::placeholder(&addr).addr().clone());
            self.seeds.retry_now(now, self.known_status());
        }
    }

    /// Adds seed names. See [`Handle::add_seed_names`](crate::Handle::add_seed_names).
    pub fn add_seed_names(&mut self, now: Instant, names: impl IntoIterator<Item = String>)
    where
        I::Addr: From<SocketAddr>,
    {
        self.addr_of = Some(I::Addr::from);
        for name in names {
            self.seeds.add_name(name);
            self.seeds.retry_now(now, self.known_status());
        }
    }

    /// Returns the address or name of every seed, with its status.
    pub fn seeds(&self) -> Vec<(String, SeedStatus)> {
        let addrs = self
            .seeds
            .addrs()
            .map(|addr| (addr.to_endpoint().to_string(), self.seed_status(addr)));
        let names = self.seeds.names().map(|(name, addrs)| {
            let best = addrs.iter().map(|addr| self.seed_status(addr)).max();
            (name.clone(), best.unwrap_or(SeedStatus::Unresolved))
        });
        addrs.chain(names).collect()
    }

    fn seed_status(&self, seed: &I::Addr) -> SeedStatus {
        if self.is_active(seed) || self.is_active(self.seeds.resolve(seed)) {
            SeedStatus::Active
        } else if self.is_self(seed) {
            SeedStatus::Local
        } else {
            SeedStatus::Unresponsive
        }
    }
}
