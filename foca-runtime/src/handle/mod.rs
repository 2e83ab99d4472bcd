//! The application's access to a running member.

pub(crate) mod health;
pub(crate) mod leader;
pub(crate) mod metadata;
pub(crate) mod prometheus;
pub(crate) mod query;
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

use crate::driver::event_queue::EventQueue;
use crate::driver::leave::{FLUSH_PERIODS, LeaveError};
use crate::driver::shared::{Phase, Shared};
use crate::{DriverStats, Events, NodeId, Peer, Secret, SecretError};

/// A handle to a running member. Clones refer to the same member.
///
/// # Where to call it
///
/// Every method that is not `async` returns at once and can be called from async code, plain
/// threads, `Drop` and foreign functions. It locks the node for as long as one datagram, one
/// deadline or a copy of the member list takes, and commands wake the driver. Never call one from inside a
/// [`Broadcasts`] policy or a `tracing` subscriber: they run under that lock.
///
/// # Lifetime
///
/// The member does not depend on its handles: it runs until its [`Driver`](crate::Driver) ends or
/// is dropped. After that, questions return the last known state, and `join` and `broadcast` return
/// `Stopped`.
pub struct Handle<I: Peer = NodeId, C: Codec<I> = PostcardCodec, B: Broadcasts<I> = NoBroadcasts>(
    Arc<Shared<I, C, B>>,
);

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    pub(crate) const fn new(shared: Arc<Shared<I, C, B>>) -> Self {
        Self(shared)
    }

    pub(crate) fn shared(&self) -> &Shared<I, C, B> {
        &self.0
    }

    /// Announces this node to an address, once. Use [`seeds`](crate::NodeConfig::seeds) for
    /// addresses that should be tried again when the datagram is lost.
    ///
    /// # Errors
    ///
    /// If the announcement would be pointless; see [`AnnounceError`].
    pub fn join(&self, addr: impl Into<I::Addr>) -> Result<(), AnnounceError> {
        let addr = addr.into();
        self.0.command(|state, now| match state.phase {
            Phase::Running => state.node.join(now, &addr),
            Phase::Stopping | Phase::Ended => Err(AnnounceError::Stopped),
        })
    }

    /// Starts to leave the cluster. [`left`](Self::left) and `Event::Left` report when the goodbye
    /// has been sent. The driver goes on, and [`set_identity`](Self::set_identity) returns to the
    /// cluster. Use only [`shut_down`](Self::shut_down) to end a program.
    ///
    /// Recent events and metadata are flushed first, for at most two probe periods: see
    /// [`leave_gracefully`](Self::leave_gracefully).
    ///
    /// Nobody accepts a goodbye from a member that was declared down for good: [`left`](Self::left)
    /// returns at once then, and there is no event.
    pub fn leave(&self) {
        self.0.command(|state, now| {
            let period = state.node.config().probe_period;
            state.leave(now, now + period.saturating_mul(FLUSH_PERIODS));
        });
    }

    /// Waits until the socket has taken the goodbye of [`leave`](Self::leave), or the driver has
    /// ended. Add a time-out: a socket can stay blocked.
    pub async fn left(&self) {
        let watch = self.0.goodbye.watch();
        let is_over = |is_over: &mut bool| match is_over {
            true => Poll::Ready(()),
            false => Poll::Pending,
        };
        poll_fn(|cx| watch.poll(cx, is_over)).await;
    }

    /// Number of members that the goodbye was sent to. If it is zero although there were members,
    /// nothing could be sent, and the others will report a crash.
    #[must_use]
    pub fn told_goodbye(&self) -> usize {
        self.0.lock().told_goodbye.len()
    }

    /// Spreads a custom broadcast through the cluster.
    ///
    /// # Errors
    ///
    /// If the broadcast cannot be spread.
    pub fn broadcast(&self, item: &[u8]) -> Result<Accepted, BroadcastError> {
        self.0.command(|state, now| match state.phase {
            Phase::Running => state.node.broadcast(now, item),
            Phase::Stopping | Phase::Ended => Err(BroadcastError::Stopped),
        })
    }

    /// Changes the protocol configuration.
    ///
    /// # Errors
    ///
    /// If the node's identity does not fit into datagrams of the new size.
    pub fn set_config(&self, config: Config) -> Result<(), ConfigError> {
        self.0
            .command(|state, now| state.node.set_config(now, config))
    }

    /// Continues with another secret, without a restart. The first line of its text seals from now
    /// on, and all lines open.
    ///
    /// To replace the secret of a running cluster, give all members the old one and the new one, in
    /// this order; then all of them the new one first; then the new one alone. Finish each step
    /// everywhere before the next. [`keys`](Self::keys) tells when the old one is out of use.
    ///
    /// A passphrase takes up to a tenth of a second. Meanwhile the member runs on, but the calling
    /// thread waits.
    ///
    /// A member that was started without a secret seals from now on, and refuses plaintext.
    ///
    /// # Errors
    ///
    /// If the secret cannot be used. Then nothing has changed.
    pub fn set_secret(&self, secret: impl Into<Secret>) -> Result<(), SecretError> {
        let cluster = self.0.lock().node.sealing.cluster;
        let keys = secret.into().keys(cluster)?;
        self.0.command(|state, now| state.node.set_keys(now, keys))
    }

    /// The keys of the [`secret`](crate::NodeConfig::secret) in their order, and how many datagrams
    /// of others came under each. Where plaintext is accepted, the last entry counts it.
    #[must_use]
    pub fn keys(&self) -> Vec<KeyUse> {
        self.0.command(|state, now| state.node.keys(now))
    }

    /// Continues with another identity, also after leaving or being declared down for good.
    ///
    /// # Errors
    ///
    /// If the node cannot adopt that identity.
    pub fn set_identity(&self, next: I) -> Result<(), IdentityError> {
        self.0.command(|state, now| {
            state.rejoin(now, next)?;
            if state.phase == Phase::Running {
                self.0.goodbye.with(|is_over| *is_over = false);
            }
            Ok(())
        })
    }

    /// Ends the driver without a goodbye as soon as it runs. Its future completes, and the events
    /// end. [`shut_down`](Self::shut_down) says goodbye first.
    pub fn stop(&self) {
        self.0.command(|state, _| state.stop());
    }

    /// Flushes recent events and metadata, leaves the cluster and ends the driver, all within
    /// `timeout` if the driver is polled. The port is free afterwards.
    ///
    /// The flush waits until every active peer has acknowledged them, for at most two thirds of
    /// `timeout`. It takes no time if there are none. New events are refused from the first poll on.
    ///
    /// Nothing happens before the first poll. After it, the member shuts down even if this future
    /// is dropped.
    ///
    /// # Errors
    ///
    /// See [`LeaveError`]. A failed flush is also logged as a warning.
    pub async fn leave_gracefully(&self, timeout: Duration) -> Result<(), LeaveError> {
        let was_sent = self.shut_down(timeout).await;
        match self.0.lock().flush_error {
            Some(error) => Err(LeaveError::Unflushed(error)),
            None if was_sent => Ok(()),
            None => Err(LeaveError::NotSent),
        }
    }

    /// As [`leave_gracefully`](Self::leave_gracefully), but a failed flush is only logged.
    ///
    /// Returns whether a member can have received the leave: it was sent to at least one, or there
    /// was none. Otherwise the others will report a crash.
    pub async fn shut_down(&self, within: Duration) -> bool {
        self.0.command(|state, now| {
            let is_sent = self.0.goodbye.with(|is_over| *is_over);
            state.shut_down(now, within, is_sent);
        });
        let events = self.0.events.watch();
        poll_fn(|cx| events.poll(cx, |queue| queue.poll_end())).await;
        self.members_count() == 0 || self.told_goodbye() > 0
    }

    /// Waits for the next event; `None` when the driver has ended and all events were read.
    ///
    /// Events are for one reader, because each is delivered once. [`watch`](Self::watch) serves any
    /// number of listeners.
    pub async fn next_event(&self) -> Option<Event<I>> {
        self.events().next().await
    }

    /// Returns the next event if there is one.
    #[must_use]
    pub fn try_event(&self) -> Option<Event<I>> {
        self.0.events.with(EventQueue::pop)
    }

    /// Returns the events as a stream, for one reader. It shares one queue with
    /// [`next_event`](Self::next_event) and all other streams.
    #[must_use]
    pub fn events(&self) -> Events<I> {
        Events::new(self.0.events.watch())
    }

    /// The identity of this node.
    #[must_use]
    pub fn identity(&self) -> I {
        self.0.lock().node.identity().clone()
    }

    /// Whether this node takes part in the cluster. It is `Left` from the start of a graceful leave.
    #[must_use]
    pub fn status(&self) -> Status {
        let state = self.0.lock();
        match state.is_flushing {
            true => Status::Left,
            false => state.node.status(),
        }
    }

    /// The protocol configuration.
    #[must_use]
    pub fn config(&self) -> Config {
        self.0.lock().node.config().clone()
    }

    /// The record of the member at an address.
    #[must_use]
    pub fn member(&self, addr: impl Into<I::Addr>) -> Option<Member<I>> {
        self.0.lock().node.member(&addr.into()).cloned()
    }

    /// Active members without this node, in no particular order.
    #[must_use]
    pub fn members(&self) -> Vec<Member<I>> {
        self.0.lock().node.members().cloned().collect()
    }

    /// Number of active members without this node. A [`view`](Self::view) counts this node as well.
    #[must_use]
    pub fn members_count(&self) -> usize {
        self.0.lock().node.members().len()
    }

    /// All remembered members without this node, to save for
    /// [`NodeConfig::saved`](crate::NodeConfig::saved) after a restart.
    #[must_use]
    pub fn all_members(&self) -> Vec<Member<I>> {
        self.0.lock().node.all_members().cloned().collect()
    }

    /// Gives access to the application's broadcast policy. Return quickly: the member is locked
    /// meanwhile.
    pub fn with_broadcasts<R>(&self, look: impl FnOnce(&mut B) -> R) -> R {
        look(self.0.lock().node.broadcasts_mut())
    }

    /// The counters of the protocol.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.0.lock().node.stats()
    }

    /// The counters of the driver.
    #[must_use]
    pub fn driver_stats(&self) -> DriverStats {
        let mut state = self.0.lock();
        let gone_dropped = state.gone().map_or(0, |gone| gone.dropped);
        let names_forgotten = state.gone().map_or(0, |gone| gone.names_forgotten);
        let pending_timeouts = state
            .follower
            .as_ref()
            .map_or(0, |follower| follower.pending().timeouts);
        let former_forgotten = state
            .electorate()
            .map_or(0, |state| state.changes_forgotten);
        let (stats, sealed_forgotten) = (state.stats, state.node.sealing.forgotten());
        let silent_forgotten = state.node.silence.forgotten;
        let metadata_timeouts = state.node.joining.metadata_timeouts;
        let types = [&state.node.meta_types, &state.node.event_types];
        let undecodable = types.map(|types| types.undecodable()).iter().sum();
        drop(state);
        DriverStats {
            events_lost: self.0.events.with(|queue| queue.lost),
            sealed_forgotten,
            gone_dropped,
            pending_timeouts,
            silent_forgotten,
            undecodable,
            metadata_timeouts,
            changes_forgotten: names_forgotten + former_forgotten,
            ..stats
        }
    }

    /// Why this node is not [`ready`](Self::ready), as a sentence for people. `None` once it is.
    ///
    /// ```
    /// use foca_runtime::Handle;
    ///
    /// /// The status and the text of `/readyz`.
    /// fn readyz(node: &Handle) -> (u16, String) {
    ///     match node.not_ready() {
    ///         None => (200, "ready".to_owned()),
    ///         Some(why) => (503, why),
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn not_ready(&self) -> Option<String> {
        self.0.command(|state, now| match state.phase {
            Phase::Running if state.is_flushing => Some("this member is leaving".to_owned()),
            Phase::Running => state.node.not_ready(now),
            Phase::Stopping | Phase::Ended => Some("this member has ended".to_owned()),
        })
    }

    /// The seeds in written form, if no other member has answered yet. Without seeds it is `the saved members`, if there
    /// are any. A node that is [`ready`](Self::ready) all the same is the first member, or cut off from the others.
    #[must_use]
    pub fn unanswered(&self) -> Option<String> {
        self.0.command(|state, now| state.node.unanswered(now))
    }

    /// When another member last had the same list of members. Nothing else proves that a list is complete.
    #[must_use]
    pub fn agreed(&self) -> Option<SystemTime> {
        let ago = self.0.command(|state, now| {
            let agreed = state.node.agreed(now);
            agreed.map(|agreed| now.duration_since(agreed))
        });
        SystemTime::now().checked_sub(ago?)
    }

    /// The name of the [`cluster`](crate::NodeConfig::cluster). It is empty if there is none.
    #[must_use]
    pub fn cluster(&self) -> String {
        self.0.lock().node.sealing.cluster_name.clone()
    }

    /// Whether the driver has ended: stopped, failed, or dropped.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.lock().phase == Phase::Ended
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Clone for Handle<I, C, B> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Handle<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.0.lock();
        f.debug_struct("Handle")
            .field("identity", state.node.identity())
            .field("status", &state.node.status())
            .field("members", &state.node.members().len())
            .finish_non_exhaustive()
    }
}
