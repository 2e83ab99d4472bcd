//! The [`Handle`] methods for reading and awaiting membership views.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::SystemTime;

use foca_core::{Broadcasts, Codec, State};

use crate::metadata::tags::LocalMetadata;
use crate::view::publisher::Latest;
use crate::view::treap;
use crate::{Addressable, Ended, Handle, MemberView, Updates, View};

/// Membership views, for any number of subscribers.
///
/// The node maintains a view only from the first call to one of these methods. That call copies all
/// members under the node lock, which takes half a second for 100,000 members on a slow machine, so
/// make it early.
impl<I, C, B> Handle<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Returns a snapshot of the active members, including this node.
    #[must_use]
    pub fn view(&self) -> View<I> {
        self.shared().latest().with(|latest| latest.view.clone())
    }

    /// Subscribes to membership changes. The first update lists all active members, and later ones
    /// what has changed.
    ///
    /// A suspicion is a [`Change::Changed`](crate::Change::Changed) to the state `Suspect`. A
    /// member that is new to the subscriber is an `Up`, even if it is suspected.
    ///
    /// An application that only watches can save the memory of the event queue with
    /// [`events_max(1)`](crate::NodeConfig::events_max).
    #[must_use]
    pub fn watch(&self) -> Updates<I> {
        Updates::new(self.shared().latest().watch())
    }

    /// Removes a departed member from [`View::gone`] before its retention time ends, on this node
    /// only. Returns whether it was listed.
    ///
    /// ```
    /// use foca_runtime::{Handle, NodeConfig, NodeId, PostcardCodec};
    ///
    /// fn configure(me: NodeId) -> NodeConfig<NodeId, PostcardCodec> {
    ///     NodeConfig::new(me, PostcardCodec).retain_departed(std::time::Duration::from_secs(30))
    /// }
    ///
    /// fn forget_removed(node: &Handle, is_removed: impl Fn(&str) -> bool) {
    ///     for member in node.view().gone().filter(|member| is_removed(member.name())) {
    ///         node.forget(&member.id);
    ///     }
    /// }
    /// ```
    pub fn forget(&self, gone: &I) -> bool {
        self.shared().command(|state, _| {
            let publisher = state.engine.publisher_mut();
            publisher.is_some_and(|publisher| publisher.departed.forget(gone))
        })
    }

    /// Removes a departed member from this node's view because another node has forgotten it.
    /// `name` and `id` are the member's name and identity as the other node lists them. Returns the
    /// removed entries.
    ///
    /// Unlike [`forget`](Self::forget), this works when the other node has newer information: it
    /// also removes earlier generations of the member, and still applies if this node only detects
    /// the failure within the next two minutes. To forget a member cluster-wide, send `name` and
    /// `id` in a [user event](Self::send_event) and call this on each receiver.
    pub fn forget_member(&self, name: &str, id: &I) -> Vec<Arc<MemberView<I>>> {
        let is_meant = |member: &MemberView<I>| {
            let is_same = match member.name() {
                "" => member.id.addr() == id.addr(),
                own => own == name || member.id == *id,
            };
            is_same && member.id.generation() <= id.generation()
        };
        self.shared().command(|state, now| {
            let Some(publisher) = state.engine.publisher_mut() else {
                return Vec::new();
            };
            let active = treap::get(&publisher.view().tree, id.addr());
            let listed = active.map(|active| active.listed().unwrap_or_else(|| Arc::clone(active)));
            if let Some(listed) = listed.filter(|listed| listed.id != *id && is_meant(listed)) {
                publisher.departed.forget_on_departure(now, &listed.id);
            }
            publisher.departed.forget_on_departure(now, id);
            // Another member may have the same name.
            let is_listed = publisher.departed.get(id).is_some();
            publisher.departed.remove_if(|member| match is_listed {
                true => member.id == *id,
                false => is_meant(member),
            })
        })
    }

    /// Restores a member that failed before this node started into [`View::gone`], on this node
    /// only.
    ///
    /// It stays until it returns or the rest of
    /// [`retain_departed`](crate::NodeConfig::retain_departed) has passed. Returns `false` if the
    /// member is active, its retention time is over, or its tags are too large.
    ///
    /// ```
    /// use foca_runtime::{Handle, NodeId, State, View};
    ///
    /// fn take_over(node: &Handle, saved: &View) {
    ///     for member in saved.gone().filter(|member| member.state == State::Down) {
    ///         node.remember(&member.id, member.since(), member.tags().clone());
    ///     }
    /// }
    /// ```
    pub fn remember<K: Into<String>, V: Into<String>>(
        &self,
        gone: &I,
        since: SystemTime,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> bool {
        let tags = tags.into_iter().map(|(key, tag)| (key.into(), tag.into()));
        let own = LocalMetadata {
            tags: tags.collect(),
            ..LocalMetadata::default()
        };
        let value = own.to_value().map(Arc::<[u8]>::from);
        let (Ok(value), None) = (value, self.view().get(gone.addr())) else {
            return false;
        };
        let ago = since.elapsed().unwrap_or_default();
        self.shared().command(|state, now| {
            let member = MemberView::new(gone.clone(), State::Down, false);
            let member = member.with_meta(Some(&value), state.engine.node.meta_decoder());
            let publisher = state.engine.publisher_mut();
            publisher
                .is_some_and(|publisher| publisher.departed.add(now, member.with_since(since), ago))
        })
    }

    /// Waits until this node has caught up with the cluster, or appears to be its first member.
    ///
    /// A node is ready when it has found the cluster, a peer has had the same member list, and the
    /// metadata of those members has arrived. That usually takes less than a second. A node that
    /// has met only other joining nodes waits until all its seeds have responded or the
    /// [`join_timeout`](crate::NodeConfig::join_timeout) expires. If no seed or saved member
    /// responds by then, it counts as the first member. It stays ready until it leaves.
    ///
    /// ```
    /// use foca_runtime::{Ended, Handle};
    ///
    /// async fn serve(node: Handle) -> Result<(), Ended> {
    ///     let members = node.ready().await?;
    ///     println!("{} members share the work", members.len());
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if this node leaves or stops first.
    pub async fn ready(&self) -> Result<View<I>, Ended> {
        let latest = self.shared().latest().watch();
        self.shared()
            .command(|state, now| state.engine.node.readiness(now));
        poll_fn(|cx| {
            latest.poll(cx, |latest| match latest {
                Latest { is_last: true, .. } => Poll::Ready(Err(Ended)),
                Latest { view, .. } if view.me().is_none() => Poll::Ready(Err(Ended)),
                Latest { view, is_ready, .. } if *is_ready => Poll::Ready(Ok(view.clone())),
                Latest { .. } => Poll::Pending,
            })
        })
        .await
    }

    /// Waits until at least `count` members are active, including this node.
    ///
    /// # Errors
    ///
    /// Fails if this node leaves or stops first.
    pub async fn wait_for_members(&self, count: usize) -> Result<View<I>, Ended> {
        self.wait_until(|view| view.len() >= count).await
    }

    /// Waits for a view that includes this node and satisfies `check`. The membership may have
    /// changed again by the time this returns.
    ///
    /// # Errors
    ///
    /// Fails if this node leaves or stops first.
    pub async fn wait_until(
        &self,
        mut check: impl FnMut(&View<I>) -> bool,
    ) -> Result<View<I>, Ended> {
        let mut updates = self.watch();
        while let Some(view) = updates.next_view().await {
            if view.me().is_none() {
                break;
            }
            if check(&view) {
                return Ok(view);
            }
        }
        Err(Ended)
    }
}
