//! The [`Handle`] methods for round-trip times.

use std::borrow::Borrow;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use foca_core::{Broadcasts, Codec};

use crate::engine::{Engine, Phase};
use crate::rtt::order::{Distance, sort};
use crate::{Addressable, Handle, MemberView};

/// # Distance
///
/// A node measures only the members that it is asked about, with ping queries. An estimate is the
/// minimum of four samples. While it is in use it gets a new sample every ten probe periods (less
/// often above 500 members with `lan`), and a restart of the member clears it.
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Sorts members by their round-trip time from this node, nearest first.
    ///
    /// This node comes first. Members within about 10 % of each other are shuffled on each call, to
    /// spread the load. Those without an [`rtt`](Self::rtt) come last, in their given order.
    ///
    /// It waits only while a process is measured for the first time, and at most one and a half
    /// probe periods. With `lan` that suffices for about 100 members; further ones are measured in
    /// the background. Otherwise it returns at once, so call it for every request.
    ///
    /// ```
    /// use foca_runtime::{Handle, Ring};
    ///
    /// async fn print_replicas(node: &Handle, ring: &Ring, key: &str) {
    ///     for member in node.nearest(ring.owners(key, 3)).await {
    ///         println!("{}: {:?}", member.id, node.rtt(member));
    ///     }
    /// }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Measurements that have started continue if the future is
    /// dropped.
    #[doc(alias("coordinates", "latency"))]
    pub fn nearest<M: Borrow<MemberView<I>>>(
        &self,
        members: impl IntoIterator<Item = M>,
    ) -> impl Future<Output = Vec<M>> {
        // Outside the future, which a filter's closure would keep from being `Send`.
        let members: Vec<_> = members.into_iter().collect();
        async move {
            let ids: Vec<_> = members
                .iter()
                .map(|member| member.borrow().id.clone())
                .collect();
            self.start_measuring(&ids);
            self.until_measured(&ids).await;
            let mut state = self.shared().lock();
            let Engine { rtts, node, .. } = &mut state.engine;
            let distances = ids.iter().map(|id| rtts.look_up(id, node));
            let mut ranked: Vec<_> = distances.zip(members).collect();
            let seed = rtts.draw_seed();
            drop(state);
            sort(&mut ranked, seed);
            ranked.into_iter().map(|(_, member)| member).collect()
        }
    }

    /// Returns the estimated round-trip time to a member without waiting, or zero for this node.
    ///
    /// The first call starts a measurement. The result is `None` until that has a sample, and while
    /// the member is suspected or does not respond. A member that does not
    /// [receive metadata](crate::NodeConfig::receive_meta) cannot be measured.
    #[must_use]
    pub fn rtt(&self, member: &MemberView<I>) -> Option<Duration> {
        self.start_measuring(std::slice::from_ref(&member.id));
        let Engine { rtts, node, .. } = &mut self.shared().lock().engine;
        match rtts.look_up(&member.id, node) {
            Distance::Local => Some(Duration::ZERO),
            Distance::Measured(rtt) => Some(rtt),
            Distance::Unknown => None,
        }
    }

    /// Starts measuring those of `ids` that are new. The driver is woken only if there are any.
    fn start_measuring(&self, ids: &[I]) {
        let state = self.shared().lock();
        let Engine { rtts, node, .. } = &state.engine;
        let has_new = ids.iter().any(|id| rtts.is_new(id, node));
        drop(state);
        if has_new {
            self.shared().command(|state, _| {
                let Engine { rtts, node, .. } = &mut state.engine;
                ids.iter().for_each(|id| rtts.add(id, node));
            });
        }
    }

    /// Waits until the first measurements of `ids` have ended or taken too long.
    async fn until_measured(&self, mut ids: &[I]) {
        let changes = self.shared().measurements.watch();
        poll_fn(|cx| {
            // Register the waker first, so that a measurement that ends meanwhile is not missed.
            let _ = changes.poll_until(cx, |()| false);
            let engine = &self.shared().lock().engine;
            let is_pending = |id: &I| engine.rtts.is_pending(engine.node.now(), id);
            match ids.iter().position(is_pending) {
                Some(first) if engine.phase() == Phase::Running => {
                    ids = &ids[first..];
                    Poll::Pending
                }
                Some(_) | None => Poll::Ready(()),
            }
        })
        .await;
    }
}
