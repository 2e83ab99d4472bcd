//! The [`Node`] methods for seeds and readiness.

use std::io;
use std::net::SocketAddr;

use foca_core::{AnnounceError, Broadcasts, Codec, Instant};

use crate::join::progress::JoinProgress;
use crate::node::Node;
use crate::{Addressable, Readiness, SeedStatus};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Sends one join request to an address, without retrying.
    ///
    /// # Errors
    ///
    /// See [`AnnounceError`].
    pub fn join(&mut self, now: Instant, addr: &I::Addr) -> Result<(), AnnounceError> {
        let addr = I::placeholder(addr).addr().clone();
        self.foca.announce(now, &addr)?;
        self.joining.announcer.on_join(addr);
        Ok(())
    }

    /// Adds seeds. See [`Handle::add_seeds`](crate::Handle::add_seeds).
    pub fn add_seeds(&mut self, now: Instant, addrs: impl IntoIterator<Item = I::Addr>) {
        for addr in addrs {
            self.joining.announcer.add(now, &self.foca, &addr);
        }
    }

    /// Adds seed names. See [`Handle::add_seed_names`](crate::Handle::add_seed_names).
    pub fn add_seed_names(&mut self, now: Instant, names: impl IntoIterator<Item = String>)
    where
        I::Addr: From<SocketAddr>,
    {
        for name in names {
            self.joining.announcer.add_name(now, &self.foca, name);
        }
    }

    /// Returns the address or name of every seed, with its status.
    pub fn seeds(&self) -> Vec<(String, SeedStatus)> {
        self.joining.announcer.statuses(&self.foca)
    }

    /// Returns the seed names that are due for resolution. Resolve them without blocking, and pass
    /// the results to [`handle_lookup`](Self::handle_lookup).
    pub fn poll_lookup(&mut self) -> Option<Vec<String>> {
        self.joining.announcer.schedule.poll_lookup()
    }

    /// Handles the result of resolving a seed name. Returns the number of addresses dropped because
    /// of [`ADDRS_PER_NAME_MAX`](crate::limits::ADDRS_PER_NAME_MAX).
    ///
    /// Addresses of the other IP family are ignored. A name without usable addresses keeps its
    /// previous ones, and is logged once until it resolves again.
    pub fn handle_lookup(
        &mut self,
        now: Instant,
        name: &str,
        found: io::Result<Vec<SocketAddr>>,
    ) -> usize {
        self.joining
            .announcer
            .handle_lookup(now, &mut self.foca, name, found)
    }

    /// Re-evaluates readiness, and starts the periodic check if the node is not ready.
    pub(crate) fn readiness(&mut self, now: Instant) -> Readiness {
        self.sync_status(now);
        self.joining
            .readiness(now, &mut self.foca, self.extension.meta.as_deref_mut())
    }

    pub(crate) const fn is_ready(&self) -> bool {
        self.joining.progress.is_ready()
    }

    pub(crate) const fn join_progress(&self) -> &JoinProgress {
        &self.joining.progress
    }
}
