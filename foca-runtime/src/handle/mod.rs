//! [`Handle`], the application's interface to a running node.

pub(crate) mod health;
pub(crate) mod leader;
pub(crate) mod leave_error;
pub(crate) mod metadata;
pub(crate) mod metrics;
pub(crate) mod query;
mod seeds;
pub(crate) mod views;

use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use foca_codec::{KeyUse, PostcardCodec};
use foca_core::{
    Accepted, AnnounceError, BroadcastError, Broadcasts, Codec, Config, ConfigError, Event,
    IdentityError, Member, NoBroadcasts, Stats, Status,
};

use crate::crypto::error::SecretError;
use crate::driver::event_queue::EventQueue;
use crate::driver::shared::Shared;
use crate::driver::stats::DriverStats;
use crate::engine::Phase;
use crate::handle::leave_error::LeaveError;
use crate::node::leave::FLUSH_PERIODS;
use crate::{Addressable, Ended, Events, NodeId, Readiness, Secret};

/// A cloneable handle to a running node.
///
/// # Blocking
///
/// Methods can be called from async code, plain threads, `Drop` and foreign functions. They share a
/// lock with the driver, which holds it while it handles one datagram or deadline, and most return
/// within microseconds. The exceptions are:
///
/// * [`set_secret`](Self::set_secret) with a passphrase, which takes up to 100 ms per passphrase.
/// * Methods that copy the member list, including the first call to [`view`](Self::view), which
///   take time in proportion to the cluster size.
/// * Any method that needs the lock, while a callback blocks the driver.
///
/// Never call a method from a [`Broadcasts`] handler or a `tracing` subscriber: those run under the
/// lock, so the call would deadlock.
///
/// # Lifetime
///
/// Dropping all handles does not stop the node. It runs until its [`Driver`](crate::Driver)
/// completes or is dropped. After that, getters return the last known state, and `join` and
/// `broadcast` fail with `Stopped`.
pub struct Handle<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
>(Arc<Shared<I, C, B>>);

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    pub(crate) const fn new(shared: Arc<Shared<I, C, B>>) -> Self {
        Self(shared)
    }

    pub(crate) fn shared(&self) -> &Shared<I, C, B> {
        &self.0
    }

    /// Sends one join request to an address, without retrying. Use
    /// [`add_seeds`](Self::add_seeds) for addresses that should be retried.
    ///
    /// # Errors
    ///
    /// See [`AnnounceError`].
    pub fn join(&self, addr: impl Into<I::Addr>) -> Result<(), AnnounceError> {
        let addr = addr.into();
        self.0
            .if_running(AnnounceError::Stopped, |node, now| node.join(now, &addr))
    }

    /// Applies member records from an external source, such as a registry or another node's
    /// [`all_members`](Self::all_members), and gossips the changes.
    ///
    /// Outdated records are ignored. A `Down` record takes effect at once, without a suspicion
    /// period. To restore this node's own list after a restart without gossiping it, use
    /// [`NodeConfig::saved`](crate::NodeConfig::saved).
    ///
    /// # Errors
    ///
    /// Fails if the driver has stopped.
    #[doc(alias = "apply_many")]
    pub fn merge(&self, records: impl IntoIterator<Item = Member<I>>) -> Result<(), Ended> {
        // The iterator is application code, so run it outside the node lock.
        let records: Vec<_> = records.into_iter().collect();
        self.0.if_running(Ended, |node, now| {
            node.merge(now, records);
            Ok(())
        })
    }

    /// Starts a graceful leave, and keeps the driver running. To exit, use
    /// [`shut_down`](Self::shut_down) instead.
    ///
    /// Recent user events and metadata are flushed first, for at most two probe periods.
    /// [`left`](Self::left) and `Event::Left` report when the leave notice has been sent. Call
    /// [`set_identity`](Self::set_identity) to rejoin.
    ///
    /// Peers ignore a leave notice from a node that was permanently declared down. In that case
    /// [`left`](Self::left) returns immediately and no event is emitted.
    pub fn leave(&self) {
        self.0.command(|state, now| {
            let period = state.engine.node.config().probe_period;
            state
                .engine
                .leave(now + period.saturating_mul(FLUSH_PERIODS));
        });
    }

    /// Waits until the notice of a [`leave`](Self::leave) has been sent, or the driver has stopped.
    /// Wrap the call in a timeout, because a socket that stays unwritable delays the notice
    /// indefinitely.
    pub async fn left(&self) {
        let watch = self.0.leave_done.watch();
        let is_over = |is_over: &mut bool| match is_over {
            true => Poll::Ready(()),
            false => Poll::Pending,
        };
        poll_fn(|cx| watch.poll(cx, is_over)).await;
    }

    /// Returns the number of peers that the leave notice was sent to. If it is zero although the
    /// node had peers, those peers will report the node as failed.
    #[must_use]
    pub fn leave_recipients(&self) -> usize {
        self.0.lock().engine.node.leaving().recipients()
    }

    /// Gossips a custom broadcast to the cluster.
    ///
    /// # Errors
    ///
    /// See [`BroadcastError`].
    pub fn broadcast(&self, item: &[u8]) -> Result<Accepted, BroadcastError> {
        self.0.if_running(BroadcastError::Stopped, |node, now| {
            node.broadcast(now, item)
        })
    }

    /// Replaces the protocol configuration.
    ///
    /// # Errors
    ///
    /// Fails if the node's identity does not fit into datagrams of the new size.
    pub fn set_config(&self, config: Config) -> Result<(), ConfigError> {
        self.0
            .command(|state, now| state.engine.node.set_config(now, config))
    }

    /// Replaces the secret at runtime. Its first line is used to encrypt, and every line to
    /// decrypt.
    ///
    /// To rotate the secret of a running cluster, complete each step on all members before the
    /// next:
    ///
    /// 1. Set the old secret followed by the new one.
    /// 2. Set the new secret followed by the old one.
    /// 3. Set the new secret alone, once [`keys`](Self::keys) shows that the old one is unused.
    ///
    /// Deriving a key from a passphrase blocks the caller, but not the node, for up to 100 ms. A
    /// node that was started without a secret encrypts from now on and rejects plaintext.
    ///
    /// # Errors
    ///
    /// Fails, without changing anything, if the secret is invalid.
    pub fn set_secret(&self, secret: impl Into<Secret>) -> Result<(), SecretError> {
        let cluster = self.0.lock().engine.node.encryption().cluster;
        let keys = secret.into().keys(cluster)?;
        self.0
            .command(|state, now| state.engine.node.set_keys(now, keys))
    }

    /// Returns the keys of the [`secret`](crate::NodeConfig::secret) in order, each with the number
    /// of datagrams received under it. If unencrypted datagrams are accepted, a final entry counts
    /// them.
    #[must_use]
    pub fn keys(&self) -> Vec<KeyUse> {
        self.0.command(|state, now| state.engine.node.keys(now))
    }

    /// Switches to a new identity. This also rejoins after a leave or after being permanently
    /// declared down.
    ///
    /// # Errors
    ///
    /// See [`IdentityError`].
    pub fn set_identity(&self, next: I) -> Result<(), IdentityError> {
        self.0.command(|state, _| {
            state.engine.rejoin(next)?;
            if state.engine.phase() == Phase::Running {
                self.0.leave_done.with(|is_over| *is_over = false);
            }
            Ok(())
        })
    }

    /// Stops the driver at its next poll, without notifying peers. Use
    /// [`shut_down`](Self::shut_down) for a graceful shutdown.
    pub fn stop(&self) {
        self.0.command(|state, _| state.engine.stop());
    }

    /// Flushes recent user events and metadata, leaves the cluster and stops the driver, which
    /// frees the port. Completes within `timeout`, provided that the driver is polled.
    ///
    /// The flush waits until every active peer has acknowledged the data, for at most two thirds of
    /// `timeout`. It is skipped if there is nothing to flush.
    ///
    /// Nothing happens until the future is first polled. From then on new user events are rejected,
    /// and the node shuts down even if the future is dropped.
    ///
    /// # Errors
    ///
    /// See [`LeaveError`]. A failed flush is also logged as a warning.
    pub async fn leave_gracefully(&self, timeout: Duration) -> Result<(), LeaveError> {
        let was_sent = self.shut_down(timeout).await;
        match self.0.lock().engine.node.leaving().flush_error() {
            Some(error) => Err(LeaveError::Unflushed(error)),
            None if was_sent => Ok(()),
            None => Err(LeaveError::NotSent),
        }
    }

    /// Shuts down like [`leave_gracefully`](Self::leave_gracefully), but only logs a failed flush.
    ///
    /// Returns `true` if the leave notice was sent to at least one peer, or there were no peers.
    /// Otherwise peers will report this node as failed.
    pub async fn shut_down(&self, timeout: Duration) -> bool {
        self.0.command(|state, _| state.engine.shut_down(timeout));
        let events = self.0.events.watch();
        poll_fn(|cx| events.poll(cx, |queue| queue.poll_end())).await;
        self.members_count() == 0 || self.leave_recipients() > 0
    }

    /// Waits for the next membership event. Returns `None` once the driver has stopped and the
    /// queue is drained.
    ///
    /// Each event is delivered to one reader only. Use [`watch`](Self::watch) for several
    /// consumers.
    pub async fn next_event(&self) -> Option<Event<I>> {
        self.events().next().await
    }

    /// Returns the next membership event without waiting, if one is queued.
    #[must_use]
    pub fn try_event(&self) -> Option<Event<I>> {
        self.0.events.with(EventQueue::pop)
    }

    /// Returns a stream of membership events. It shares one queue with
    /// [`next_event`](Self::next_event) and all other streams.
    #[must_use]
    pub fn events(&self) -> Events<I> {
        Events::new(self.0.events.watch())
    }

    /// Returns the identity of this node.
    #[must_use]
    pub fn identity(&self) -> I {
        self.0.lock().engine.node.identity().clone()
    }

    /// Returns the membership status of this node. It is `Left` from the start of a graceful leave.
    #[must_use]
    pub fn status(&self) -> Status {
        let state = self.0.lock();
        match state.engine.node.leaving().is_flushing() {
            true => Status::Left,
            false => state.engine.node.status(),
        }
    }

    /// Returns the protocol configuration.
    #[must_use]
    pub fn config(&self) -> Config {
        self.0.lock().engine.node.config().clone()
    }

    /// Returns the record of the peer at an address.
    #[must_use]
    pub fn member(&self, addr: impl Into<I::Addr>) -> Option<Member<I>> {
        self.0.lock().engine.node.member(&addr.into()).cloned()
    }

    /// Returns the active peers, in no particular order.
    #[must_use]
    pub fn members(&self) -> Vec<Member<I>> {
        self.0.lock().engine.node.members().cloned().collect()
    }

    /// Returns the number of active peers. Unlike a [`view`](Self::view), it excludes this node.
    #[must_use]
    pub fn members_count(&self) -> usize {
        self.0.lock().engine.node.members().len()
    }

    /// Returns all known peers, including departed ones, for restoring with
    /// [`NodeConfig::saved`](crate::NodeConfig::saved) after a restart.
    #[must_use]
    pub fn all_members(&self) -> Vec<Member<I>> {
        self.0.lock().engine.node.all_members().cloned().collect()
    }

    /// Calls a function with the application's broadcast handler. Keep it short, because it runs
    /// under the node lock.
    pub fn with_broadcasts<R>(&self, access: impl FnOnce(&mut B) -> R) -> R {
        access(self.0.lock().engine.node.broadcasts_mut())
    }

    /// Returns the protocol counters.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.0.lock().engine.node.stats()
    }

    /// Returns the driver counters.
    #[must_use]
    pub fn driver_stats(&self) -> DriverStats {
        let events_lost = self.0.events.with(|queue| queue.lost);
        let state = self.0.lock();
        let node = &state.engine.node;
        let mut stats = DriverStats {
            events_lost,
            sealed_forgotten: node.encryption().forgotten(),
            silent_forgotten: node.diagnostics().probe_failures.forgotten,
            undecodable: node.meta_decoder().undecodable() + node.event_decoder().undecodable(),
            metadata_timeouts: node.join_progress().metadata_timeouts,
            changes_forgotten: state
                .engine
                .election()
                .map_or(0, |election| election.changes_forgotten()),
            ..state.stats
        };
        if let Some(publisher) = state.engine.publisher() {
            stats.gone_dropped = publisher.departed.dropped;
            stats.changes_forgotten += publisher.departed.names_forgotten;
            stats.pending_timeouts = publisher.pending.timeouts;
            stats.rings_evicted = publisher.view().rings.evicted();
        }
        stats
    }

    /// Returns whether this node is [`ready`](Self::ready), or what it is waiting for.
    ///
    /// ```
    /// use foca_runtime::Handle;
    ///
    /// /// Returns the status and body of `/readyz`.
    /// fn readyz(node: &Handle) -> (u16, String) {
    ///     let readiness = node.readiness();
    ///     let status = if readiness.is_ready() { 200 } else { 503 };
    ///     (status, readiness.to_string())
    /// }
    /// ```
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        self.0.command(|state, now| match state.engine.phase() {
            Phase::Running if state.engine.node.leaving().is_flushing() => Readiness::Leaving,
            Phase::Running => state.engine.node.readiness(now),
            Phase::Stopping | Phase::Ended => Readiness::Stopped,
        })
    }

    /// Returns the configured seeds as long as no peer has responded, and an empty list after that.
    /// A node without seeds lists the addresses of its saved members.
    ///
    /// If the node is [`ready`](Self::ready) and still lists addresses here, it is the first member
    /// or is cut off from the cluster.
    #[must_use]
    pub fn unreachable_seeds(&self) -> Vec<String> {
        self.0
            .lock()
            .engine
            .node
            .join_progress()
            .unreachable_seeds()
    }

    /// Returns the most recent time at which an anti-entropy round found a peer with the same
    /// member list as this node. Such a match is the only evidence that the list is complete.
    #[must_use]
    pub fn agreed(&self) -> Option<SystemTime> {
        let ago = self.0.command(|state, now| {
            let agreed = state.engine.node.join_progress().agreed();
            agreed.map(|agreed| now.duration_since(agreed))
        });
        SystemTime::now().checked_sub(ago?)
    }

    /// Returns the [`cluster`](crate::NodeConfig::cluster) name, or an empty string if none is set.
    #[must_use]
    pub fn cluster(&self) -> String {
        self.0.lock().engine.node.encryption().cluster_name.clone()
    }

    /// Returns whether the driver has stopped, failed or been dropped.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.lock().engine.phase() == Phase::Ended
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Clone for Handle<I, C, B> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Handle<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.0.lock();
        f.debug_struct("Handle")
            .field("identity", state.engine.node.identity())
            .field("status", &state.engine.node.status())
            .field("members", &state.engine.node.members().len())
            .finish_non_exhaustive()
    }
}
