//! The [`Handle`] methods for seeds.

use std::net::SocketAddr;

use foca_core::{Broadcasts, Codec};

use crate::handle::Handle;
use crate::join::seed::SeedStatus;
use crate::{Addressable, Ended};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Adds seeds to the running node. They are contacted immediately, and then retried like those
    /// of [`NodeConfig::seeds`](crate::NodeConfig::seeds). Adding a known seed restarts the backoff.
    ///
    /// # Errors
    ///
    /// Fails if the driver has stopped.
    pub fn add_seeds(
        &self,
        addrs: impl IntoIterator<Item = impl Into<I::Addr>>,
    ) -> Result<(), Ended> {
        // The iterator is application code, so run it outside the node lock.
        let addrs: Vec<I::Addr> = addrs.into_iter().map(Into::into).collect();
        self.shared().if_running(Ended, |node, now| {
            node.add_seeds(now, addrs);
            Ok(())
        })
    }

    /// Adds seeds like [`add_seeds`](Self::add_seeds), by the `HOST:PORT` names of
    /// [`NodeConfig::seed_names`](crate::NodeConfig::seed_names).
    ///
    /// # Errors
    ///
    /// Fails if the driver has stopped.
    pub fn add_seed_names(
        &self,
        names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), Ended>
    where
        I::Addr: From<SocketAddr>,
    {
        let names: Vec<String> = names.into_iter().map(Into::into).collect();
        self.shared().if_running(Ended, |node, now| {
            node.add_seed_names(now, names);
            Ok(())
        })
    }

    /// Returns the address or name of every seed, with its status.
    #[must_use]
    pub fn seeds(&self) -> Vec<(String, SeedStatus)> {
        self.shared().lock().engine.node.seeds()
    }
}
