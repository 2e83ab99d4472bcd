//! Subscriptions to membership changes.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;

use crate::macros::impl_error;
use crate::notify::Watch;
use crate::view::publisher::Latest;
use crate::{Addressable, Change, MemberView, NodeId, RosterChange, View};

/// The current view, and the changes since a subscriber's previous update.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Update<I: Addressable = NodeId> {
    /// The current view.
    pub view: View<I>,
    /// The changes since the previous update. In the first update every member is `Up`.
    ///
    /// The list can be empty. That happens when a member joined and departed between two updates,
    /// so that only [`View::gone`] changed, when a pending member turned out to have no metadata,
    /// and when the node first became ready, which gives its rings their owners.
    pub changes: Vec<Change<I>>,
    earlier: View<I>,
}

impl<I: Addressable> Update<I> {
    /// Returns the changes of the [roster](View::roster) since the previous update, for the members
    /// that `filter` accepts.
    ///
    /// Use it instead of [`changes`](Self::changes) to follow members by name across restarts, or
    /// by their tags. The first update starts from an empty roster. Replaying all changes yields
    /// the filtered roster, without pending members.
    ///
    /// ```
    /// use foca_runtime::{ChangeKind, Handle};
    ///
    /// async fn report_web_servers(node: Handle) {
    ///     let mut updates = node.watch();
    ///     while let Some(update) = updates.next().await {
    ///         for change in update.roster_changes(|member| member.tag("role") == "web") {
    ///             if change.kind == ChangeKind::Failed {
    ///                 println!("{} has failed", change.member().name());
    ///             }
    ///         }
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn roster_changes(&self, filter: impl Fn(&MemberView<I>) -> bool) -> Vec<RosterChange<I>> {
        self.view.roster_changes_since(&self.earlier, filter)
    }
}

/// A subscription to membership changes. Created by [`Handle::watch`](crate::Handle::watch).
///
/// Updates are coalesced instead of queued. A slow subscriber always converges on the current view,
/// but misses members that joined and departed in between. Use [`Events`](crate::Events) to see
/// every transition.
///
/// A clone is an independent subscription. Its next update starts from the same view as the
/// original's.
#[derive(Clone)]
pub struct Updates<I: Addressable = NodeId> {
    latest: Watch<Latest<I>>,
    /// The most recently returned view. `None` before the first update, which is delivered even if
    /// the view is empty.
    seen: Option<View<I>>,
    /// Turns a published view into the one that this subscription reports.
    select: fn(&View<I>) -> View<I>,
}

impl<I: Addressable> Updates<I> {
    pub(crate) fn new(latest: Watch<Latest<I>>) -> Self {
        Self {
            latest,
            seen: None,
            select: View::clone,
        }
    }

    /// Makes this subscription report each view [with its departed members](View::with_departed).
    #[must_use]
    pub fn with_departed(self) -> Self {
        Self {
            select: View::with_departed,
            ..self
        }
    }

    /// Waits for the next update. The first is available immediately. Returns `None` once the
    /// driver has stopped and all changes were reported.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, and so is the [`Stream`]: no change is lost if the future is
    /// dropped.
    pub async fn next(&mut self) -> Option<Update<I>> {
        poll_fn(|cx| self.poll(cx)).await
    }

    /// Returns an update without waiting, if anything has changed.
    #[must_use]
    pub fn try_next(&mut self) -> Option<Update<I>> {
        let view = self.latest.with(|latest| (self.select)(&latest.view));
        self.see(view)
    }

    /// Waits for a new view, without computing the changes.
    pub(crate) async fn next_view(&mut self) -> Option<View<I>> {
        let view = poll_fn(|cx| self.poll_view(cx)).await?;
        self.seen = Some(view.clone());
        Some(view)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Update<I>>> {
        loop {
            let Some(view) = ready!(self.poll_view(cx)) else {
                return Poll::Ready(None);
            };
            // There is no update if all changes were reverted.
            if let Some(update) = self.see(view) {
                return Poll::Ready(Some(update));
            }
        }
    }

    fn poll_view(&self, cx: &mut Context<'_>) -> Poll<Option<View<I>>> {
        self.latest.poll(cx, |latest| {
            let view = (self.select)(&latest.view);
            if !self.seen.as_ref().is_some_and(|seen| view.is_same(seen)) {
                return Poll::Ready(Some(view));
            }
            if latest.is_last {
                return Poll::Ready(None);
            }
            Poll::Pending
        })
    }

    fn see(&mut self, view: View<I>) -> Option<Update<I>> {
        let seen = self.seen.replace(view.clone());
        let is_first = seen.is_none();
        let earlier = seen.unwrap_or_else(View::new);
        let changes = view.changes_since(&earlier);
        let has_update = is_first
            || !changes.is_empty()
            || view.is_joining != earlier.is_joining
            || !view.has_same_gone(&earlier)
            || !view.roster_pairs(&earlier).is_empty();
        has_update.then_some(Update {
            view,
            changes,
            earlier,
        })
    }
}

impl<I: Addressable> fmt::Debug for Updates<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Updates")
            .field("seen", &self.seen)
            .finish_non_exhaustive()
    }
}

impl<I: Addressable<Addr: Unpin>> Stream for Updates<I> {
    type Item = Update<I>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Update<I>>> {
        self.get_mut().poll(cx)
    }
}

/// The node stopped being a member while a task was waiting: it left, was permanently declared
/// down, or its driver stopped.
///
/// Waiting works again after a rejoin with [`set_identity`](crate::Handle::set_identity).
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub struct Ended;

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "the node has stopped: it left, was permanently declared down, or its driver exited \
             (see the driver's result)",
        )
    }
}

impl_error!(Ended, NotConnected);
