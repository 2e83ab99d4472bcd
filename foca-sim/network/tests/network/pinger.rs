//! A test machine that pings its peers periodically, responds with pongs, and logs its inputs.

use std::collections::VecDeque;
use std::time::Duration;

use foca_core::Instant;
use foca_sim_network::{Link, Machine, Network};

#[derive(Debug, Eq, PartialEq)]
pub(crate) enum Seen {
    Datagram(Vec<u8>),
    Refused(Vec<u8>),
    Timeout,
}

pub(crate) struct Pinger {
    addr: u8,
    peers: Vec<u8>,
    period: Duration,
    /// Deadline of the next round of pings.
    pub(crate) next: Option<Instant>,
    /// Sequence number of the next ping.
    pub(crate) pings: u32,
    /// Queued datagrams with their destinations.
    pub(crate) outbox: VecDeque<(u8, Vec<u8>)>,
    pub(crate) seen: Vec<(Instant, Seen)>,
}

impl Pinger {
    /// Creates a machine that responds to pings but sends none.
    pub(crate) fn passive(addr: u8) -> Self {
        Self {
            addr,
            peers: Vec::new(),
            period: Duration::ZERO,
            next: None,
            pings: 0,
            outbox: VecDeque::new(),
            seen: Vec::new(),
        }
    }

    /// Creates a machine that pings `peers` every `period`, starting one period after time zero.
    pub(crate) fn pinging(addr: u8, peers: impl Into<Vec<u8>>, period: Duration) -> Self {
        let next = Some(Instant::ZERO + period);
        Self {
            peers: peers.into(),
            period,
            next,
            ..Self::passive(addr)
        }
    }

    pub(crate) fn datagrams(&self) -> impl Iterator<Item = (Instant, &[u8])> {
        self.seen.iter().filter_map(|(at, seen)| match seen {
            Seen::Datagram(bytes) => Some((*at, &bytes[..])),
            Seen::Refused(_) | Seen::Timeout => None,
        })
    }

    pub(crate) fn timeouts(&self) -> Vec<Instant> {
        self.seen
            .iter()
            .filter(|(_, seen)| *seen == Seen::Timeout)
            .map(|(at, _)| *at)
            .collect()
    }
}

impl Machine for Pinger {
    type Addr = u8;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.seen.push((now, Seen::Datagram(datagram.to_vec())));
        if let [b'?', from, number @ ..] = datagram {
            self.outbox.push_back((*from, [b"!", number].concat()));
        }
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.seen.push((now, Seen::Refused(datagram.to_vec())));
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.seen.push((now, Seen::Timeout));
        self.next = Some(now + self.period);
        for peer in &self.peers {
            self.outbox.push_back((*peer, ping(self.addr, self.pings)));
            self.pings += 1;
        }
    }

    fn poll_transmit(&mut self, _: Instant, out: &mut [u8]) -> Option<(u8, usize)> {
        let (to, bytes) = self.outbox.pop_front()?;
        out[..bytes.len()].copy_from_slice(&bytes);
        Some((to, bytes.len()))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.next
    }

    fn has_own_connection(&self, datagram: &[u8]) -> bool {
        datagram.starts_with(b"=>")
    }
}

/// Creates a network in which machine 2 pings machine 1 every 10 ms.
pub(crate) fn pair() -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::pinging(2, [1], ms(10)));
    network
}

pub(crate) fn ping(from: u8, number: u32) -> Vec<u8> {
    [&[b'?', from][..], &number.to_le_bytes()].concat()
}

/// Returns the sequence number of a ping or pong.
pub(crate) fn number(datagram: &[u8]) -> u32 {
    let (_, number) = datagram
        .split_last_chunk()
        .expect("pings and pongs end in a number");
    u32::from_le_bytes(*number)
}

/// Returns a link with a constant latency.
pub(crate) fn fixed_latency(latency: Duration) -> Link {
    Link {
        latency: latency..=latency,
        ..Link::default()
    }
}

/// Sends `bytes` from machine `from` to machine `to`.
pub(crate) fn send(network: &mut Network<Pinger>, from: u8, to: u8, bytes: &[u8]) {
    network
        .with(&from, |pinger, _| {
            pinger.outbox.push_back((to, bytes.to_vec()))
        })
        .expect("machine exists");
}

pub(crate) fn seen(network: &Network<Pinger>, addr: u8) -> &[(Instant, Seen)] {
    &network.machine(&addr).expect("machine exists").seen
}

pub(crate) const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

pub(crate) const fn at_ms(ms: u64) -> Instant {
    Instant::from_micros(ms * 1_000)
}

pub(crate) fn datagram(bytes: &[u8]) -> Seen {
    Seen::Datagram(bytes.to_vec())
}
