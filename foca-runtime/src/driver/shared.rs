//! State shared between a driver and its handles.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::task::Waker;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Event, IdentityError, Instant, Status};
use foca_meta::{FlushError, UserEvent};

use crate::driver::event_queue::EventQueue;
use crate::driver::pending_queries::PendingQueries;
use crate::driver::shutdown_deadline::flush_deadline;
use crate::driver::stats::DriverStats;
use crate::driver::watchdog::Watchdog;
use crate::election::stability::Stability;
use crate::io::clock::Clock;
use crate::log_throttle::LogThrottle;
use crate::metadata::user_events::EventLog;
use crate::node::Node;
use crate::notify::{Wakers, Watched, lock};
use crate::view::departed::Departed;
use crate::view::publisher::{Latest, Publish, Publisher};
use crate::{Addressable, Endpoint};

pub(crate) struct Shared<I: Addressable, C: Codec<I>, B: Broadcasts<I>> {
    state: Mutex<LockedState<I, C, B>>,
    clock: Option<Clock>,
    pub(crate) watchdog: Watchdog,
    pub(crate) events: Arc<Watched<EventQueue<I>>>,
    pub(crate) user_events: Arc<Watched<EventLog<I>>>,
    /// Wakes the streams of incoming queries. The flag is `true` once the driver has stopped.
    pub(crate) queries: Arc<Watched<bool>>,
    /// Whether the leave notice has been fully sent, or the driver has stopped.
    pub(crate) leave_done: Arc<Watched<bool>>,
}

/// The node and the driver state that the node lock protects.
pub(crate) struct LockedState<I: Addressable, C: Codec<I>, B: Broadcasts<I>> {
    pub(crate) node: Node<I, C, B>,
    pub(crate) stats: DriverStats,
    pub(crate) send_error_log: LogThrottle,
    pub(crate) receive_error_log: LogThrottle,
    pub(crate) stall_log: LogThrottle,
    /// Whether the current outgoing datagram is a leave notice. Every datagram is one once the node
    /// has left.
    is_leave_notice: bool,
    /// The addresses that a leave notice was sent to.
    pub(crate) leave_recipients: BTreeSet<Endpoint<I>>,
    pub(crate) phase: Phase,
    /// The deadline of [`shut_down`](Self::shut_down), at which the driver stops even if the leave
    /// notice is unsent.
    pub(crate) stop_by: Option<Instant>,
    /// Maintains the membership view. Created when a view is first requested.
    pub(crate) publisher: Option<Box<dyn Publish<I, C, B>>>,
    pub(crate) stability: Stability,
    /// Whether the view may need publishing. Most rounds of the I/O loop change nothing.
    is_view_dirty: bool,
    was_ready: bool,
    /// The latest known time.
    now: Instant,
    /// Whether a handle used the node since the latest round of the I/O loop began.
    touched: bool,
    driver: Option<Waker>,
    /// Membership events taken from the node and not yet published.
    member_events: Vec<Event<I>>,
    /// User events taken from the node and not yet published.
    received: Vec<UserEvent<I>>,
    pub(crate) pending_queries: PendingQueries,
    /// Number of live streams of incoming queries.
    pub(crate) query_streams: usize,
    /// Whether the node has finished leaving the cluster under its current identity.
    has_left: bool,
    /// Whether a graceful leave is waiting for peers to acknowledge events and metadata.
    pub(crate) is_flushing: bool,
    /// Set if peers did not acknowledge all events and metadata before the most recent leave.
    pub(crate) flush_error: Option<FlushError>,
}

/// The lifecycle phase of the driver.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Phase {
    Running,
    Stopping,
    Ended,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Shared<I, C, B> {
    pub(crate) fn new(
        node: Node<I, C, B>,
        events_max: usize,
        now: Instant,
        clock: Option<Clock>,
    ) -> Arc<Self> {
        let watchdog = Watchdog::new(now, clock.clone(), node.config().probe_period);
        let state = LockedState {
            stability: Stability::new(now, node.identity().generation()),
            node,
            stats: DriverStats::default(),
            send_error_log: LogThrottle::default(),
            receive_error_log: LogThrottle::default(),
            stall_log: LogThrottle::default(),
            is_leave_notice: false,
            leave_recipients: BTreeSet::new(),
            phase: Phase::Running,
            stop_by: None,
            publisher: None,
            is_view_dirty: true,
            was_ready: false,
            now,
            touched: false,
            driver: None,
            member_events: Vec::new(),
            received: Vec::new(),
            pending_queries: PendingQueries::default(),
            query_streams: 0,
            has_left: false,
            is_flushing: false,
            flush_error: None,
        };
        Arc::new(Self {
            state: Mutex::new(state),
            clock,
            watchdog,
            events: EventQueue::new(events_max),
            user_events: EventLog::new(),
            queries: Watched::new(false),
            leave_done: Watched::new(false),
        })
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, LockedState<I, C, B>> {
        lock(&self.state)
    }

    pub(crate) fn is_locked(&self) -> bool {
        matches!(self.state.try_lock(), Err(TryLockError::WouldBlock))
    }

    /// Locks the node and advances its clock to `now`. Returns the resulting time, which never goes
    /// backwards.
    pub(crate) fn lock_at(&self, now: Instant) -> (MutexGuard<'_, LockedState<I, C, B>>, Instant) {
        let mut state = self.lock();
        let now = state.advance(now);
        (state, now)
    }

    /// Runs `command` under the node lock, then wakes the driver to act on the result.
    pub(crate) fn command<R>(
        &self,
        command: impl FnOnce(&mut LockedState<I, C, B>, Instant) -> R,
    ) -> R {
        // Wakes the driver after the lock is released, even if application code panics.
        let mut driver = WakeOnDrop(None);
        let mut state = self.lock();
        driver.0 = state.driver.take();
        state.touched = true;
        state.is_view_dirty = true;
        let now = self.clock.as_ref().map_or(state.now, Clock::now);
        let now = state.advance(now);
        command(&mut state, now)
    }

    /// Marks the start of a driver round, and returns the current phase.
    pub(crate) fn start_round(&self) -> Phase {
        let mut state = self.lock();
        state.touched = false;
        state.phase
    }

    /// Registers the driver's waker. Returns `false` instead if a handle used the node during the
    /// round.
    pub(crate) fn park(&self, waker: &Waker) -> bool {
        let mut state = self.lock();
        if state.touched {
            return false;
        }
        let replaced = match &mut state.driver {
            Some(known) if known.will_wake(waker) => None,
            known => known.replace(waker.clone()),
        };
        drop(state);
        drop(replaced);
        true
    }

    /// Publishes the node's output to subscribers. The view is updated before events are queued, so
    /// that the reader of an event finds its effect in the view.
    pub(crate) fn publish(&self) {
        let (member_events, received, waiting, completed, has_query) = {
            let mut state = self.lock();
            state.leave_if_flushed();
            state.drain_node();
            let waiting = state.publish_view();
            let received = std::mem::take(&mut state.received);
            let member_events = std::mem::take(&mut state.member_events);
            let has_query = state.node.has_query();
            (
                member_events,
                received,
                waiting,
                state.pending_queries.take(),
                has_query,
            )
        };
        waiting.wake();
        completed.deliver();
        if has_query {
            self.queries.change(|_| ());
        }
        if !received.is_empty() {
            self.user_events
                .change(|log| received.into_iter().for_each(|event| log.push(event)));
        }
        if member_events.is_empty() {
            return;
        }
        self.events.change(|queue| {
            for event in member_events {
                queue.push(event);
            }
        });
    }

    /// Returns the cell that holds the latest view. The first call starts maintaining it.
    pub(crate) fn latest(&self) -> Arc<Watched<Latest<I>>>
    where
        I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    {
        let mut guard = self.lock();
        let state = &mut *guard;
        state.drain_node();
        let publisher = state
            .publisher
            .get_or_insert_with(|| Box::new(Publisher::new(&state.node)));
        let latest = publisher.latest();
        state.is_view_dirty = true;
        let waiting = state.publish_view();
        drop(guard);
        waiting.wake();
        latest
    }

    /// Wakes the tasks waiting for a leave, if the node has finished it. Must not be called while a
    /// datagram is blocked on the socket.
    pub(crate) fn finish_leave(&self) {
        let waiting = {
            let mut state = self.lock();
            if !std::mem::take(&mut state.has_left) {
                return;
            }
            if state.stop_by.is_some() {
                state.stop();
            }
            // Set under the node lock, so that it cannot be attributed to a later identity's leave.
            self.leave_done.change_deferred(|is_over| *is_over = true)
        };
        waiting.wake();
    }

    /// Publishes any remaining output, and notifies all waiting tasks that the driver has stopped.
    pub(crate) fn end(&self) {
        let driver = {
            let mut state = self.lock();
            state.phase = Phase::Ended;
            state.finish_flush();
            // Deliver the responses that have already arrived before failing the rest.
            state.drain_node();
            state.pending_queries.end_all();
            state.driver.take()
        };
        drop(driver);
        self.publish();
        self.queries.change(|has_ended| *has_ended = true);
        self.events.change(EventQueue::end);
        self.user_events.change(EventLog::end);
        self.leave_done.change(|is_over| *is_over = true);
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> LockedState<I, C, B> {
    /// Advances the known time, which never goes backwards.
    pub(crate) fn advance(&mut self, now: Instant) -> Instant {
        self.now = self.now.max(now);
        self.now
    }

    /// Writes the next outgoing datagram to `out`.
    pub(crate) fn next_datagram(
        &mut self,
        now: Instant,
        out: &mut [u8],
    ) -> Option<(Endpoint<I>, usize)> {
        self.is_leave_notice = self.node.status() == Status::Left;
        self.node.poll_transmit(now, out)
    }

    /// Records that the datagram from `next_datagram` was sent to `to`.
    pub(crate) fn sent(&mut self, to: Endpoint<I>) {
        self.stats.datagrams_sent += 1;
        if self.is_leave_notice {
            self.leave_recipients.insert(to);
        }
    }

    /// Starts a graceful leave, which first flushes user events and metadata until `flush_by` at
    /// the latest.
    pub(crate) fn leave(&mut self, now: Instant, flush_by: Instant) {
        if self.node.status() == Status::Left {
            return;
        }
        let deadline = match self.phase {
            Phase::Running => flush_by,
            Phase::Stopping | Phase::Ended => now,
        };
        // The flush must not wait for members that have already departed.
        self.drain_node();
        self.node.start_flush(now, deadline);
        self.is_flushing = true;
        self.leave_if_flushed();
    }

    fn leave_if_flushed(&mut self) {
        if !self.is_flushing || self.node.is_flushing() {
            return;
        }
        self.finish_flush();
        self.node.leave(self.now);
        // Peers ignore a leave notice from a node that is permanently down.
        self.has_left |= self.node.status() == Status::Defunct;
        // The driver may be past the send step of its round.
        self.touched = true;
        self.is_view_dirty = true;
    }

    fn finish_flush(&mut self) {
        if !std::mem::take(&mut self.is_flushing) {
            return;
        }
        self.flush_error = self.node.finish_flush().err();
        if let Some(error) = self.flush_error {
            tracing::warn!("graceful leave is incomplete: {error}");
        }
    }

    /// Rejoins the cluster as `next`, cancelling a leave that is still flushing.
    pub(crate) fn rejoin(&mut self, now: Instant, next: I) -> Result<(), IdentityError> {
        let only_leaves = self.is_flushing && self.stop_by.is_none();
        if self.is_flushing && next == *self.node.identity() {
            // The core accepts the current identity again only after a leave.
            self.node.leave(now);
        }
        self.set_identity(now, next)?;
        if only_leaves {
            // The node stays, so gossip delivers whatever is left.
            let _ = self.node.finish_flush();
            self.is_flushing = false;
        }
        Ok(())
    }

    /// Makes the driver stop at its next poll.
    pub(crate) fn stop(&mut self) {
        if self.phase == Phase::Running {
            self.phase = Phase::Stopping;
            self.touched = true;
        }
    }

    /// Starts a graceful leave, after which the driver stops. It stops after `timeout` at the
    /// latest.
    pub(crate) fn shut_down(&mut self, now: Instant, timeout: Duration, is_sent: bool) {
        let by = now + timeout;
        self.leave(now, flush_deadline(now, timeout));
        // If an earlier leave is complete, report it again so that the driver stops.
        self.has_left |= is_sent;
        self.stop_by = Some(self.stop_by.map_or(by, |earlier| earlier.min(by)));
    }

    /// Switches to a new identity and resets the leave state.
    pub(crate) fn set_identity(&mut self, now: Instant, next: I) -> Result<(), IdentityError> {
        self.drain_node();
        self.node.set_identity(now, next)?;
        self.has_left = false;
        // A leave notice of the previous identity may still be blocked on the socket.
        self.is_leave_notice = false;
        if self.phase == Phase::Running {
            self.leave_recipients.clear();
        }
        if let Some(by) = self.stop_by {
            self.leave(now, flush_deadline(now, by.duration_since(now)));
        }
        Ok(())
    }

    /// Returns the retained departed members, if a view is being maintained.
    pub(crate) fn departed(&mut self) -> Option<&mut Departed<I>> {
        self.publisher
            .as_mut()
            .map(|publisher| publisher.departed())
    }

    /// Returns the next deadline of the view publisher or the leader election.
    pub(crate) fn view_timeout(&mut self) -> Option<Instant> {
        let expiry = self
            .publisher
            .as_ref()
            .and_then(|views| views.poll_timeout());
        let handover = self.election_state().and_then(|state| state.poll_timeout());
        expiry.into_iter().chain(handover).min()
    }

    /// Publishes the view if it may have changed. Returns the tasks to wake.
    fn publish_view(&mut self) -> Wakers {
        let is_last = self.phase == Phase::Ended;
        let is_ready = self.node.is_ready();
        let Some(publisher) = &mut self.publisher else {
            return Wakers::default();
        };
        let due = publisher.poll_timeout();
        let is_due =
            is_last || publisher.has_election_changes() || due.is_some_and(|due| due <= self.now);
        let readiness_changed = is_ready != std::mem::replace(&mut self.was_ready, is_ready);
        if std::mem::take(&mut self.is_view_dirty) || readiness_changed || is_due {
            return publisher.publish(self.now, &self.node, is_last);
        }
        Wakers::default()
    }

    /// Drains the node's events, metadata changes and query results, and applies them to the view
    /// and the election state.
    pub(crate) fn drain_node(&mut self) {
        let first = self.member_events.len();
        while let Some(event) = self.node.poll_event() {
            self.is_view_dirty = true;
            if matches!(event, Event::MemberDown(_) | Event::Lost(_)) {
                self.stability.on_change(self.now);
            }
            self.has_left |= event == Event::Left;
            #[cfg(not(feature = "tracing"))]
            crate::driver::event_queue::log_conflict(&event);
            self.member_events.push(event);
        }
        // Until all events are polled, a new generation can appear to have the metadata of the old
        // one.
        if let Some(publisher) = &mut self.publisher {
            for event in &self.member_events[first..] {
                publisher.refresh(&self.node, event);
            }
        }
        while let Some(addr) = self.node.poll_meta_change() {
            self.is_view_dirty = true;
            if addr == *self.node.identity().addr() {
                self.stability.on_change(self.now);
            }
            if let Some(publisher) = &mut self.publisher {
                publisher.refresh_meta(&self.node, &addr);
            }
        }
        self.node.log_mtu_black_hole();
        let received = std::iter::from_fn(|| self.node.poll_user_event());
        self.received.extend(received);
        while self.query_streams == 0
            && let Some(query) = self.node.poll_query()
        {
            self.node.decline(&query);
        }
        while let Some((query_id, response)) = self.node.poll_response() {
            if let Some(election_state) = self
                .publisher
                .as_mut()
                .and_then(|views| views.election_state())
            {
                election_state.on_response(
                    self.now,
                    &mut self.node,
                    query_id,
                    response.as_ref().err(),
                );
            }
            self.pending_queries.end(query_id, response);
        }
        self.run_elections(self.now);
    }
}

struct WakeOnDrop(Option<Waker>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        if let Some(waker) = self.0.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NodeConfig, NodeId, PostcardCodec};
    use std::sync::atomic::{AtomicU64, Ordering};

    fn shared(clock: Option<Clock>) -> Arc<Shared<NodeId, PostcardCodec, foca_core::NoBroadcasts>> {
        let id = NodeId::new("127.0.0.1:7000".parse().unwrap(), 1);
        let now = Instant::from_micros(100);
        let node = Node::new(NodeConfig::new(id, PostcardCodec), now).unwrap();
        Shared::new(node, 8, now, clock)
    }

    #[test]
    fn commands_use_a_monotonic_clock() {
        let micros = Arc::new(AtomicU64::new(500));
        let read = Arc::clone(&micros);
        let clock = Clock::new(move || Instant::from_micros(read.load(Ordering::Relaxed)));
        let shared = shared(Some(clock));
        assert_eq!(shared.command(|_, now| now), Instant::from_micros(500));
        micros.store(400, Ordering::Relaxed);
        assert_eq!(shared.command(|_, now| now), Instant::from_micros(500));
    }

    #[test]
    fn commands_without_clock_use_last_round() {
        let shared = shared(None);
        assert_eq!(shared.command(|_, now| now), Instant::from_micros(100));
        shared.lock().advance(Instant::from_micros(700));
        assert_eq!(shared.command(|_, now| now), Instant::from_micros(700));
    }

    #[test]
    fn command_during_a_round_prevents_parking() {
        let shared = shared(None);
        assert_eq!(shared.start_round(), Phase::Running);
        shared.command(|_, _| ());
        assert!(!shared.park(Waker::noop()));
        assert_eq!(shared.start_round(), Phase::Running);
        assert!(shared.park(Waker::noop()));
    }
}
