//! An agent's host, whose uplink is slow and has a queue.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Instant;

use crate::Machine;
use crate::levels::DriverMachine;
use crate::scenario::HEADER_BYTES;

/// About as many datagrams as Linux's default send buffer holds. A full socket becomes writable
/// again when half of them have left.
const SOCKET_DATAGRAMS_MAX: usize = 128;

/// A traffic shaper counts this too.
const ETHERNET_HEADER_BYTES: usize = 14;

#[derive(Clone, Copy, Debug)]
pub(super) struct Uplink {
    pub(super) kbit_per_second: u64,
    pub(super) queue_kib: u64,
    /// A queue in the host blocks the socket, and fails a send when it is full. One in a modem
    /// drops datagrams silently.
    pub(super) is_queue_in_host: bool,
}

impl Uplink {
    fn time_for(self, bytes: u64) -> Duration {
        Duration::from_micros(bytes * 8_000 / self.kbit_per_second)
    }

    fn delay_max(self) -> Duration {
        self.time_for(self.queue_kib * 1_024)
    }
}

pub(super) struct Host {
    pub(super) agent: Option<DriverMachine>,
    pub(super) uplink: Uplink,
    /// Whether another program keeps the queue nine tenths full.
    pub(super) has_foreign_traffic: bool,
    /// The bytes that the agent has sent, with headers.
    pub(super) bytes_sent: u64,
    /// The agent's datagrams, each with the time at which it leaves.
    queue: VecDeque<(Instant, SocketAddr, Vec<u8>)>,
    empty_at: Instant,
    is_blocked: bool,
}

impl Host {
    pub(super) fn new(uplink: Uplink) -> Self {
        Self {
            agent: None,
            uplink,
            has_foreign_traffic: false,
            bytes_sent: 0,
            queue: VecDeque::new(),
            empty_at: Instant::ZERO,
            is_blocked: false,
        }
    }

    /// Returns how long a new datagram would wait.
    pub(super) fn delay(&self, now: Instant) -> Duration {
        self.empty_at.duration_since(now)
    }

    /// Moves everything that the agent wants to send into the queue.
    fn drain_agent(&mut self, now: Instant, buffer: &mut [u8]) {
        let delay_max = self.uplink.delay_max();
        if self.has_foreign_traffic {
            self.empty_at = self.empty_at.max(now + delay_max * 9 / 10);
        }
        let fails = self.uplink.is_queue_in_host && self.delay(now) >= delay_max;
        let Some(agent) = &mut self.agent else { return };
        agent.fail_sends(fails.then_some(ErrorKind::OutOfMemory));
        while let Some((to, len)) = agent.poll_transmit(now, buffer) {
            let bytes = (len + HEADER_BYTES + ETHERNET_HEADER_BYTES) as u64;
            self.bytes_sent += bytes;
            if self.empty_at.duration_since(now) < delay_max {
                self.empty_at = self.empty_at.max(now) + self.uplink.time_for(bytes);
                self.queue
                    .push_back((self.empty_at, to, buffer[..len].to_vec()));
            }
        }
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        if let Some(agent) = &mut self.agent {
            agent.handle_datagram(now, datagram);
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        if let Some(agent) = &mut self.agent
            && agent.poll_timeout().is_some_and(|due| due <= now)
        {
            agent.handle_timeout(now);
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let limit = if self.is_blocked {
            SOCKET_DATAGRAMS_MAX / 2
        } else {
            SOCKET_DATAGRAMS_MAX
        };
        self.is_blocked = self.uplink.is_queue_in_host && self.queue.len() >= limit;
        if !self.is_blocked {
            self.drain_agent(now, out);
        }
        self.queue.front().filter(|(leaves, ..)| *leaves <= now)?;
        let (_, to, datagram) = self.queue.pop_front()?;
        out[..datagram.len()].copy_from_slice(&datagram);
        Some((to, datagram.len()))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let agent = self.agent.as_ref().and_then(Machine::poll_timeout);
        let queue = self.queue.front().map(|(leaves, ..)| *leaves);
        agent.into_iter().chain(queue).min()
    }
}
