//! The README's advice, on a slow bus that pads its frames and delivers each to all members.

use crate::support;

use std::net::SocketAddr;
use std::time::Duration;

use foca_core::{Config, Event, Instant, MAGIC, Reject};
use support::{Node, SECOND, addr, drain_events, node, seed_count};

const MEMBERS: u16 = 10;
const FRAME_BYTES: usize = 64;
const BYTES_PER_SECOND: u32 = 960;

/// Returns how long a frame occupies the bus.
fn frame_time() -> Duration {
    SECOND * FRAME_BYTES as u32 / BYTES_PER_SECOND
}

/// Returns the period in which three frames of each member take a tenth of the time.
fn period() -> Duration {
    frame_time() * 3 * MEMBERS.into() * 10
}

struct Frame {
    /// The destination, which CAN would carry in the identifier.
    to: SocketAddr,
    data: [u8; FRAME_BYTES],
}

struct Bus {
    nodes: Vec<Node<SocketAddr>>,
    now: Instant,
    /// The index of the most recent sender. Members take turns.
    turn: usize,
    strips_padding: bool,
    filters: bool,
    rejects: Vec<Reject>,
}

impl Bus {
    fn new(seed: u64) -> Self {
        let config = Config::wan().with_probe_period(period()).expect("valid");
        let config = config.with(|settings| {
            settings.datagram_bytes_max = FRAME_BYTES;
            settings.outbox_max = 32;
        });
        let config = config.expect("valid");
        let start = |n| node(addr(n), config.clone(), seed * 1_000 + u64::from(n));
        Self {
            nodes: (0..MEMBERS).map(start).collect(),
            now: Instant::ZERO,
            turn: 0,
            strips_padding: true,
            filters: true,
            rejects: Vec::new(),
        }
    }

    /// Runs for `periods`, and returns how long the bus was busy.
    fn run(&mut self, periods: u32) -> Duration {
        let mut busy = Duration::ZERO;
        for _ in 0..periods {
            for node in &mut self.nodes[1..] {
                if node.member(&addr(0)).is_none_or(|it| !it.state.is_active()) {
                    node.announce(self.now, &addr(0)).expect("another address");
                }
            }

            let end = self.now + period();
            while self.now < end {
                let frame = self.next_frame();
                self.now = self.now + frame_time();
                if let Some(frame) = frame {
                    busy += frame_time();
                    self.deliver(frame);
                }
                for node in &mut self.nodes {
                    node.handle_timeout(self.now);
                }
            }
        }
        busy
    }

    fn next_frame(&mut self) -> Option<Frame> {
        for _ in 0..self.nodes.len() {
            self.turn = (self.turn + 1) % self.nodes.len();
            let mut data = [0; FRAME_BYTES];
            if let Some(transmit) = self.nodes[self.turn].poll_transmit(self.now, &mut data) {
                let to = *transmit.to;
                data[0] = transmit.len as u8;
                return Some(Frame { to, data });
            }
        }
        None
    }

    fn deliver(&mut self, Frame { to, mut data }: Frame) {
        let len = usize::from(std::mem::replace(&mut data[0], MAGIC[0]));
        let datagram = if self.strips_padding {
            &data[..len]
        } else {
            &data
        };
        for node in &mut self.nodes {
            if *node.identity() == to || !self.filters {
                let result = node.handle_datagram(self.now, datagram);
                self.rejects.extend(result.err());
            }
        }
    }

    fn all_have(&self, peers: usize) -> bool {
        self.nodes.iter().all(|node| node.members().len() == peers)
    }
}

#[test]
fn members_join_and_detect_a_crash() {
    for seed in 0..seed_count(5) {
        let mut bus = Bus::new(seed.into());
        bus.run(20);
        assert!(bus.all_have(9), "seed {seed}");
        let busy = bus.run(10);
        assert!(busy <= period(), "seed {seed}: {busy:?} of ten periods");

        bus.nodes.pop();
        bus.run(15);
        assert_eq!(bus.rejects, [], "seed {seed}");
        for node in &mut bus.nodes {
            let mut downs = drain_events(node);
            downs.retain(|event| matches!(event, Event::MemberDown(_)));
            assert_eq!(downs, [Event::MemberDown(addr(9))], "seed {seed}");
        }
    }
}

#[test]
fn padding_fails_the_checksum() {
    let mut bus = Bus::new(1);
    bus.strips_padding = false;
    bus.run(5);
    assert!(bus.all_have(0));
    bus.rejects.dedup();
    assert_eq!(bus.rejects, [Reject::BadChecksum]);
}

#[test]
fn overheard_frames_are_rejected() {
    let mut bus = Bus::new(1);
    bus.filters = false;
    bus.run(20);
    assert!(bus.all_have(9));
    assert!(!bus.rejects.is_empty());
}
