//! The ring of an election, which has owners only with a quorum.

use foca_core::{Broadcasts, Codec};

use crate::election::member_key::MemberKey;
use crate::election::quorum::Quorum;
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
    /// It needs no leader, and so keeps its owners during a handover. It is cheap enough to call
    /// for every request, because the filter runs only after the cluster has changed.
    ///
    /// ```
    /// use foca_runtime::Election;
    ///
    /// fn is_mine(workers: &Election, shard: &str) -> bool {
    ///     workers.ring().owners(shard, 1).iter().any(|owner| owner.is_me)
    /// }
    /// ```
    #[must_use]
    pub fn ring(&self) -> Ring<I> {
        let latest = self.node.shared().latest();
        let (serial, view) = latest.with(|latest| (latest.serial, latest.view.clone()));
        if let Some((_, ring)) = lock(&self.ring).as_ref().filter(|(at, _)| *at == serial) {
            return ring.clone();
        }

        // The filter is application code, so it runs without a lock.
        let ring = if self.reaches_quorum(&view) {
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

    fn reaches_quorum(&self, view: &View<I>) -> bool {
        // Brings the voters of a majority up to date, and warns if there are too few candidates.
        self.evaluate();

        let mut matching = Vec::new();
        if self.spec.quorum != Quorum::Majority {
            let members = view
                .iter()
                .filter(|it| !it.is_pending() && (self.spec.is_candidate)(it));
            matching.extend(members.map(|it| MemberKey::new(&it.id)));
        }
        self.node
            .elect(|election, context| election.reaches_quorum(context, &self.spec, &matching))
            .unwrap_or(false)
    }
}
