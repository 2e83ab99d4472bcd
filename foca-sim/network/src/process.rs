//! The simulated process around a machine: its timer, socket buffer and clock.

use std::collections::VecDeque;
use std::hash::Hash;
use std::time::Duration;

use foca_core::Instant;

use crate::address_table::Slot;
use crate::event_queue::Datagram;
use crate::machine::Machine;
use crate::medium::Medium;
use crate::stats::NodeStats;

/// Maximum number of timeouts that a machine may handle at one instant. The simulator panics beyond
/// this limit, because the machine's deadline must be stuck in the past.
pub const TIMEOUTS_AT_ONCE_MAX: u32 = 10_000;

/// Maximum number of consecutive datagrams that a machine may return from `poll_transmit`. The
/// simulator panics beyond this limit instead of looping forever.
pub const TRANSMITS_AT_ONCE_MAX: u32 = 100_000;

/// A machine with its socket buffer, clock offset and fault state.
///
/// The fields that every event reads are adjacent and cache-line aligned. With thousands of
/// processes each event starts with a cache miss, and this layout keeps such misses few.
#[repr(C, align(64))]
pub(crate) struct Process<M: Machine> {
    pub(crate) stats: NodeStats,
    /// Received datagrams that the machine has not handled yet.
    socket_buffer: VecDeque<Datagram>,
    /// Number of messages at the front of the socket buffer that arrived over dedicated
    /// connections, such as TCP.
    connection_messages: usize,
    slot: Slot,
    /// Whether the process is suspended.
    paused: bool,
    /// Whether socket I/O is blocked while timers keep running.
    blocked: bool,
    /// Processing time per datagram.
    per_datagram: Duration,
    /// When processing of the first buffered datagram finishes, if it has started.
    done_at: Option<Instant>,
    /// Offset of the machine's clock from the network's, in microseconds.
    ahead_us: u64,
    last_timeout_at: Instant,
    timeouts_at_once: u32,
    pub(crate) machine: M,
}

/// The network state that a process borrows while it handles an event.
pub(crate) struct Context<'a, A> {
    pub(crate) now: Instant,
    pub(crate) medium: &'a mut Medium<A>,
    /// Scratch buffer for outbound datagrams.
    pub(crate) out: &'a mut [u8],
    pub(crate) socket_buffer_datagrams_max: usize,
}

/// Event handlers and fault injection.
impl<M: Machine> Process<M>
where
    M::Addr: Hash,
{
    pub(crate) fn new(machine: M, slot: Slot) -> Self {
        Self {
            machine,
            stats: NodeStats::default(),
            slot,
            paused: false,
            blocked: false,
            per_datagram: Duration::ZERO,
            done_at: None,
            ahead_us: 0,
            socket_buffer: VecDeque::new(),
            connection_messages: 0,
            last_timeout_at: Instant::ZERO,
            timeouts_at_once: 0,
        }
    }

    /// Converts network time to the machine's local time.
    pub(crate) fn clock(&self, now: Instant) -> Instant {
        Instant::from_micros(now.as_micros().saturating_add(self.ahead_us))
    }

    /// Converts the machine's local time to network time, clamped to `now` or later.
    fn to_network_time(&self, local: Instant, now: Instant) -> Instant {
        Instant::from_micros(local.as_micros().saturating_sub(self.ahead_us)).max(now)
    }

    /// Returns the offset of the machine's clock from the network's.
    pub(crate) const fn ahead(&self) -> Duration {
        Duration::from_micros(self.ahead_us)
    }

    pub(crate) fn buffered(&self) -> usize {
        self.socket_buffer.len()
    }

    /// Delivers a datagram, or buffers it if the process is paused, blocked or slow.
    pub(crate) fn arrive(&mut self, datagram: Datagram, cx: &mut Context<'_, M::Addr>) {
        let on_connection = self.machine.has_own_connection(&datagram.bytes);
        let takes_time = !self.per_datagram.is_zero() && !on_connection;
        if self.paused || self.blocked || takes_time {
            if self.buffered() < cx.socket_buffer_datagrams_max {
                if on_connection {
                    self.socket_buffer
                        .insert(self.connection_messages, datagram);
                    self.connection_messages += 1;
                } else {
                    self.socket_buffer.push_back(datagram);
                }
                self.read(cx);
                self.set_timer(cx);
            } else {
                self.stats.datagrams_overflowed += 1;
                cx.medium.stats.datagrams_overflowed += 1;
            }
            return;
        }
        self.handle_datagram(datagram, cx);
        self.flush(cx);
    }

    /// Delivers an ICMP port unreachable error. A paused or blocked process misses it.
    pub(crate) fn handle_refused(&mut self, datagram: &Datagram, cx: &mut Context<'_, M::Addr>) {
        if !self.paused && !self.blocked {
            let clock = self.clock(cx.now);
            self.machine.handle_refused(clock, &datagram.bytes);
            self.flush(cx);
        }
    }

    /// Handles the expiry of the process's timer: delivers the datagram that a slow process has
    /// just finished processing, if any, and fires the machine's timeout if it is due.
    pub(crate) fn wake(&mut self, cx: &mut Context<'_, M::Addr>) {
        if self.done_at.is_some_and(|at| at <= cx.now) {
            self.done_at = None;
            if let Some(datagram) = self.socket_buffer.pop_front() {
                self.handle_datagram(datagram, cx);
            }
            if !self.socket_buffer.is_empty() && self.machine.reads_on() {
                self.read(cx);
                self.set_timer(cx);
                return;
            }
        }
        self.catch_up(cx);
    }

    pub(crate) fn pause(&mut self, cx: &mut Context<'_, M::Addr>) {
        self.paused = true;
        self.done_at = None;
        self.set_timer(cx);
    }

    pub(crate) fn resume(&mut self, cx: &mut Context<'_, M::Addr>) {
        if std::mem::take(&mut self.paused) {
            self.catch_up(cx);
        }
    }

    pub(crate) fn block(&mut self, cx: &mut Context<'_, M::Addr>) {
        self.blocked = true;
        self.done_at = None;
        self.set_timer(cx);
    }

    pub(crate) fn unblock(&mut self, cx: &mut Context<'_, M::Addr>) {
        if std::mem::take(&mut self.blocked) {
            self.catch_up(cx);
        }
    }

    pub(crate) fn slow(&mut self, per_datagram: Duration, cx: &mut Context<'_, M::Addr>) {
        self.per_datagram = per_datagram;
        if per_datagram.is_zero() {
            self.done_at = None;
            self.catch_up(cx);
        }
    }

    pub(crate) fn jump_clock(&mut self, by: Duration, cx: &mut Context<'_, M::Addr>) {
        let by_us = u64::try_from(by.as_micros()).unwrap_or(u64::MAX);
        self.ahead_us = self.ahead_us.saturating_add(by_us);
        self.set_timer(cx);
    }

    /// Sends the machine's pending datagrams and resets its timer. Must follow every call to the
    /// machine.
    pub(crate) fn flush(&mut self, cx: &mut Context<'_, M::Addr>) {
        if !self.paused && !self.blocked {
            self.transmit(cx);
        }
        self.set_timer(cx);
    }
}

impl<M: Machine> Process<M>
where
    M::Addr: Hash,
{
    /// Reads the socket buffer, handles an expired timer, and then sends.
    fn catch_up(&mut self, cx: &mut Context<'_, M::Addr>) {
        self.read(cx);
        if !self.paused {
            self.handle_timeout_if_due(cx);
        }
        self.flush(cx);
    }

    /// Handles the buffered messages that arrived over dedicated connections, such as TCP, and then
    /// the buffered datagrams. A slow process only starts processing the first datagram.
    fn read(&mut self, cx: &mut Context<'_, M::Addr>) {
        if self.paused || self.blocked || self.done_at.is_some() {
            return;
        }
        for _ in 0..std::mem::take(&mut self.connection_messages) {
            if let Some(datagram) = self.socket_buffer.pop_front() {
                self.handle_datagram(datagram, cx);
            }
        }
        if !self.per_datagram.is_zero() {
            let has_pending = !self.socket_buffer.is_empty();
            self.done_at = has_pending.then(|| cx.now + self.per_datagram);
            return;
        }
        while let Some(datagram) = self.socket_buffer.pop_front() {
            self.handle_datagram(datagram, cx);
        }
    }

    fn handle_datagram(&mut self, datagram: Datagram, cx: &mut Context<'_, M::Addr>) {
        cx.medium.delivered(cx.now, &datagram);
        self.stats.datagrams_delivered += 1;
        let clock = self.clock(cx.now);
        self.machine.handle_datagram(clock, &datagram.bytes);
        cx.medium.queue.recycle(datagram);
    }

    /// Calls the machine's `handle_timeout` if its deadline has passed.
    fn handle_timeout_if_due(&mut self, cx: &Context<'_, M::Addr>) {
        let now = cx.now;
        let clock = self.clock(cx.now);
        if self.machine.poll_timeout().is_none_or(|at| at > clock) {
            return;
        }
        if self.last_timeout_at != now {
            self.last_timeout_at = now;
            self.timeouts_at_once = 0;
        }
        self.timeouts_at_once += 1;
        assert!(
            self.timeouts_at_once <= TIMEOUTS_AT_ONCE_MAX,
            "node {:?} spins: after {TIMEOUTS_AT_ONCE_MAX} calls of handle_timeout at {now} \
             its poll_timeout is still {:?}",
            cx.medium.addresses.addr(self.slot),
            self.machine.poll_timeout(),
        );
        self.machine.handle_timeout(clock);
    }

    fn transmit(&mut self, cx: &mut Context<'_, M::Addr>) {
        let now = cx.now;
        let clock = self.clock(cx.now);
        let mut transmits = 0;
        while let Some((to, len)) = self.machine.poll_transmit(clock, cx.out) {
            transmits += 1;
            assert!(
                transmits <= TRANSMITS_AT_ONCE_MAX,
                "node {:?} spins: at {now} poll_transmit returned {transmits} datagrams in a row",
                cx.medium.addresses.addr(self.slot),
            );
            self.stats.datagrams_sent += 1;
            self.stats.bytes_sent += len as u64;
            cx.medium.send(now, self.slot, &to, &cx.out[..len]);
        }
    }

    /// Sets the process's timer to when it finishes handling the current datagram or, if there is
    /// none, to the machine's next deadline.
    fn set_timer(&self, cx: &mut Context<'_, M::Addr>) {
        let at = match (self.paused, self.done_at) {
            (true, _) => None,
            (false, Some(done_at)) => Some(done_at),
            (false, None) => {
                let deadline = self.machine.poll_timeout();
                deadline.map(|deadline| self.to_network_time(deadline, cx.now))
            }
        };
        cx.medium.set_timer(self.slot, at);
    }
}
