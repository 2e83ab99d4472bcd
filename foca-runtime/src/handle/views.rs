//! Views of the members, and waiting for them.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::SystemTime;

use foca_core::{Broadcasts, Codec, State};

use crate::metadata::tags::Own;
use crate::view::publisher::Newest;
use crate::view::treap;
use crate::{Ended, Handle, MemberView, Peer, Updates, View};

/// Views of the membership, for any number of listeners.
///
/// The first call of one of these methods makes the node keep a view; before it, views cost
/// nothing. That call copies all members while the node is locked, which takes half a second for
/// 100,000 on a slow machine. Make it early.
impl<I, C, B> Handle<I, C, B>
where
    I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// The active members, this node included.
    #[must_use]
    pub fn view(&self) -> View<I> {
        self.shared().newest().with(|newest| newest.view.clone())
    }

    /// Returns a new listener. Its first update has all active members, later ones what has changed. A suspicion is a
    /// [`Change::Changed`](crate::Change::Changed) to the state `Suspect`. A member that the listener did not have yet is an
    /// `Up`, suspected or not.
    ///
    /// A program that only watches needs no queue of events:
    /// [`events_max(1)`](crate::NodeConfig::events_max) saves its memory.
    #[must_use]
    pub fn watch(&self) -> Updates<I> {
        Updates::new(self.shared().newest().watch())
    }

    /// Takes a member out of [`View::gone`] before its time, because it will not return. Returns whether it was there.
    /// Only this node forgets it.
    ///
    /// ```
    /// use foca_runtime::{Handle, NodeConfig, NodeId, PostcardCodec};
    ///
    /// fn configure(me: NodeId) -> NodeConfig<NodeId, PostcardCodec> {
    ///     NodeConfig::new(me, PostcardCodec).keep_gone(std::time::Duration::from_secs(30))
    /// }
    ///
    /// fn forget_removed(node: &Handle, is_removed: impl Fn(&str) -> bool) {
    ///     for member in node.view().gone().filter(|member| is_removed(member.name())) {
    ///         node.forget(&member.id);
    ///     }
    /// }
    /// ```
    pub fn forget(&self, gone: &I) -> bool {
        self.shared()
            .command(|state, _| state.gone().is_some_and(|members| members.forget(gone)))
    }

    /// Applies a decision to forget a member that was made on another node, which lists it as `name` and `id`. Returns the
    /// entries that were removed.
    ///
    /// Unlike [`forget`](Self::forget), this works if that node knows more: it covers earlier processes of the member, and
    /// one whose failure this node detects, or detects again, in the next two minutes. To forget a member everywhere, send `name` and
    /// `id` in an [event](Self::send_event), and call this on each node that receives it.
    pub fn forget_member(&self, name: &str, id: &I) -> Vec<Arc<MemberView<I>>> {
        let is_meant = |member: &MemberView<I>| {
            let is_same = match member.name() {
                "" => member.id.addr() == id.addr(),
                own => own == name || member.id == *id,
            };
            is_same && member.id.generation() <= id.generation()
        };
        self.shared().command(|state, now| {
            let Some(follower) = &mut state.follower else {
                return Vec::new();
            };
            let active = treap::get(&follower.view().tree, id.addr());
            let listed = active.map(|active| active.listed().unwrap_or_else(|| Arc::clone(active)));
            if let Some(listed) = listed.filter(|listed| listed.id != *id && is_meant(listed)) {
                follower.gone().forget_on_departure(now, &listed.id);
            }
            follower.gone().forget_on_departure(now, id);
            // Another member may have the same name.
            let is_listed = follower.gone().get(id).is_some();
            follower.gone().remove_if(|member| match is_listed {
                true => member.id == *id,
                false => is_meant(member),
            })
        })
    }

    /// Puts a member into [`View::gone`] that was down before this node started, if you have saved that. It stays for the
    /// rest of [`keep_gone`](crate::NodeConfig::keep_gone), or until it returns. Only this node learns of it. Returns whether
    /// there was a place for it: not if it is active or its tags are too long.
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
        let own = Own {
            tags: tags.collect(),
            ..Own::default()
        };
        let value = own.to_value().map(Arc::<[u8]>::from);
        let (Ok(value), None) = (value, self.view().get(gone.addr())) else {
            return false;
        };
        let ago = since.elapsed().unwrap_or_default();
        self.shared().command(|state, now| {
            let member = MemberView::new(gone.clone(), State::Down, false);
            let member = member.with_meta(Some(&value), &state.node.meta_types);
            let gone = state.gone();
            gone.is_some_and(|gone| gone.add(now, member.known_since(since), ago))
        })
    }

    /// Waits until this node knows what the others know, or seems to be the first member. Then it can serve.
    ///
    /// It is ready when it has found the cluster, a peer has had the same list of members, and their metadata has
    /// arrived. That usually takes less than a second. A node that has met only other newcomers waits until all its seeds
    /// have answered or the join timeout ([`patience`](crate::NodeConfig::patience)) ends. If no seed and no saved member
    /// answers in that time, it counts as the first member. It stays ready until it leaves.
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
    /// If this node stops taking part first.
    pub async fn ready(&self) -> Result<View<I>, Ended> {
        let newest = self.shared().newest().watch();
        self.shared()
            .command(|state, now| state.node.not_ready(now));
        poll_fn(|cx| {
            newest.poll(cx, |newest| match newest {
                Newest { is_last: true, .. } => Poll::Ready(Err(Ended)),
                Newest { view, .. } if view.me().is_none() => Poll::Ready(Err(Ended)),
                Newest { view, is_ready, .. } if *is_ready => Poll::Ready(Ok(view.clone())),
                Newest { .. } => Poll::Pending,
            })
        })
        .await
    }

    /// Waits until this many members are active, this node included.
    ///
    /// # Errors
    ///
    /// If this node stops taking part first.
    pub async fn wait_for_members(&self, count: usize) -> Result<View<I>, Ended> {
        self.wait_until(|view| view.len() >= count).await
    }

    /// Waits for a view that contains this node and satisfies the condition. The membership may
    /// have changed again when it returns.
    ///
    /// # Errors
    ///
    /// If this node stops taking part first.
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
