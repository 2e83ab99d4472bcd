//! The ring of an election, which has owners only with a quorum.

use foca_core::{Broadcasts, Codec};

use crate::notify::lock;
use crate::{Addressable, Election, Ended, Ring, View};

/// # Sharing work
impl<I, C, B> Election<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Returns the [ring](View::ring) of the members that match the filter. It has no owners while
    /// this node is not [ready](crate::Handle::ready), or reaches no quorum. So the minority side of
    /// a partition stops once it has detected that.
    ///
    /// Two members can briefly own a key while it moves. Use [`shards`](Self::shards) for work that
    /// must not overlap.
    ///
    /// It needs no leader, and so keeps its owners during a handover. It is cheap enough to call
    /// for every request, because the filter runs only after the cluster has changed.
    ///
    /// ```
    /// use foca_runtime::Election;
    ///
    /// fn has_replica(caches: &Election, key: &str) -> bool {
    ///     caches.ring().owners(key, 2).iter().any(|owner| owner.is_me)
    /// }
    /// ```
    #[must_use]
    pub fn ring(&self) -> Ring<I> {
        let latest = self.node.shared().start_view();
        let (serial, view) = latest.with(|latest| (latest.serial, latest.view.clone()));
        if let Some((_, ring)) = lock(&self.ring).as_ref().filter(|(at, _)| *at == serial) {
            return ring.clone();
        }

        // The filter is application code, so it runs without a lock.
        let ring = if self.has_ring_quorum(&view) {
            view.ring(&*self.spec.is_candidate)
        } else {
            Ring::new([])
        };
        *lock(&self.ring) = Some((serial, ring.clone()));
        ring
    }

    /// Waits until the [`ring`](Self::ring) differs from the one that this method last returned,
    /// and returns it. The first call returns immediately. A tag that moves no key makes no
    /// difference, so read an owner's current tags from `ring`.
    ///
    /// # Errors
    ///
    /// Fails once the driver has stopped and the ring without owners has been reported.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If the future is dropped, the next call reports the change.
    pub async fn next_ring(&mut self) -> Result<Ring<I>, Ended> {
        let is_new = |ring: &Ring<I>| self.seen_ring.as_ref() != Some(ring);
        let next = self.wait_for(|| Some(self.ring()).filter(is_new)).await?;
        Ok(self.seen_ring.insert(next).clone())
    }

    fn has_ring_quorum(&self, view: &View<I>) -> bool {
        let Some(electorate) = self.node.electorate(&self.spec, view) else {
            return false;
        };
        let is_met = self.node.elect(|it, _| it.has_ring_quorum(&electorate));
        is_met.unwrap_or(false)
    }
}
