//! Benchmark adapter for `foca-core`.

use std::collections::BTreeSet;
use std::hint::black_box;
use std::time::Duration;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{
    Config, Foca, Instant, Member, NoBroadcasts, Periodic, Settings, Setup, Timer, Wire,
};

use crate::Implementation;
use crate::bench_node::{self, BenchNode, Decoded, Message, Mode, SendCounter};
use crate::identity::{BenchIdentity, Id};

/// Virtual time between two datagrams delivered to the node. It is long enough that the node's
/// responses stay below its rate limit.
const PACE: Duration = Duration::from_millis(50);

/// Bytes added to the datagram size limit so that a `Wire::Native` datagram holds as many member
/// records as a `Wire::Foca2` one.
const NATIVE_EXTRA_BYTES: usize = 15;

/// A `foca_core::Foca`, driven as its documentation prescribes.
pub(crate) struct Ours<I: BenchIdentity = Id> {
    foca: Foca<I, PostcardCodec>,
    now: Instant,
    out: [u8; bench_node::DATAGRAM_BYTES_MAX + NATIVE_EXTRA_BYTES],
    sent: SendCounter,
}

impl<I: BenchIdentity> Ours<I> {
    /// Drains all datagrams and events, and polls the next deadline.
    fn drain(&mut self) {
        while let Some(transmit) = self.foca.poll_transmit(self.now, &mut self.out) {
            black_box(transmit.to);
            self.sent.record(&self.out[..transmit.len]);
        }
        while let Some(event) = self.foca.poll_event() {
            black_box(event);
        }
        black_box(self.foca.poll_timeout());
    }
}

impl<I: BenchIdentity> BenchNode<I> for Ours<I> {
    fn new(implementation: Implementation, _members: usize, mode: Mode, _room: usize) -> Self {
        let setup = Setup {
            identity: I::numbered(0),
            config: config(implementation, mode),
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: Box::new(CheckedEnvelope::default()),
            seed: 0xF0CA,
        };
        Self {
            foca: Foca::new(setup, Instant::ZERO).expect("an identity that fits"),
            now: Instant::ZERO,
            out: [0; bench_node::DATAGRAM_BYTES_MAX + NATIVE_EXTRA_BYTES],
            sent: SendCounter::default(),
        }
    }

    fn write(&self, from: I, message: Message<I>, updates: &[Member<I>]) -> Vec<u8> {
        bench_node::write(self.foca.config().wire, from, message, updates)
    }

    fn read(&self, datagram: &[u8]) -> Decoded<I> {
        bench_node::read(self.foca.config().wire, datagram)
    }

    fn restore(&mut self, others: &[I], incarnation: u32) {
        self.foca.restore(self.now, alive(others, incarnation));
        self.drain();
    }

    fn merge(&mut self, others: &[I], incarnation: u32) {
        self.foca.merge(self.now, alive(others, incarnation));
        self.drain();
    }

    /// Acks the node's probes until the addresses of all `others` are verified. The node probes
    /// every member within two passes over its member list, but the loop allows more time because
    /// some probe periods are spent on anti-entropy.
    fn verify_addresses(&mut self, others: &[I]) {
        let mut wanted: BTreeSet<I::Addr> = others.iter().map(|id| id.addr().clone()).collect();
        let timers_max = self.members() * 4 + 100;
        for _ in 0..timers_max {
            if wanted.is_empty() {
                break;
            }
            self.now = self.foca.poll_timeout().expect("a probe that is due");
            self.foca.handle_timeout(self.now);
            while let Some(transmit) = self.foca.poll_transmit(self.now, &mut self.out) {
                let to = transmit.to.clone();
                let len = transmit.len;
                let Message::Ping { number } = self.read(&self.out[..len]).message else {
                    continue;
                };
                let ack = self.write(I::placeholder(&to), Message::Ack { number }, &[]);
                let accepted = self.foca.handle_datagram(self.now, &ack);
                assert_eq!(accepted, Ok(()));
                wanted.remove(&to);
            }
        }
        assert!(wanted.is_empty(), "never probed: {wanted:?}");
    }

    fn receive(&mut self, datagram: &[u8]) {
        self.now = self.now + PACE;
        let accepted = self.foca.handle_datagram(self.now, datagram);
        assert_eq!(accepted, Ok(()));
        self.drain();
    }

    fn gossip(&mut self) {
        let due = self.foca.next_timer();
        let Some((at, Timer::Gossip)) = due else {
            panic!("expected the gossip timer, got {due:?}");
        };
        self.now = at;
        self.foca.handle_timeout(at);
        self.drain();
    }

    fn members(&self) -> usize {
        self.foca.members().len()
    }

    fn incarnation(&self, id: &I) -> Option<u32> {
        self.foca.member(id.addr()).map(|member| member.incarnation)
    }

    fn changes(&self) -> u64 {
        self.foca.stats().updates_applied
    }

    fn sent(&self) -> &SendCounter {
        &self.sent
    }

    fn sent_mut(&mut self) -> &mut SendCounter {
        &mut self.sent
    }
}

fn alive<I: BenchIdentity>(others: &[I], incarnation: u32) -> impl Iterator<Item = Member<I>> {
    others.iter().map(move |id| Member {
        incarnation,
        ..Member::alive(id.clone())
    })
}

fn config(implementation: Implementation, mode: Mode) -> Config {
    let lan = if implementation == Implementation::Foca2 {
        Config::lan().foca2()
    } else {
        Config::lan()
    };
    let datagram_bytes_max = match lan.wire {
        Wire::Foca2 => bench_node::DATAGRAM_BYTES_MAX,
        Wire::Native => bench_node::DATAGRAM_BYTES_MAX + NATIVE_EXTRA_BYTES,
    };
    let settings = |settings: &mut Settings| {
        settings.datagram_bytes_max = datagram_bytes_max;
        settings.transmissions = bench_node::TRANSMISSIONS_MAX.into();
        settings.gossip_burst_bytes_per_second = None;
        settings.gossip_base_members = usize::MAX;
        settings.periodic_announce = None;
        settings.periodic_announce_to_down = None;
        settings.periodic_gossip = None;
        if mode == Mode::Gossip {
            settings.probe_period = bench_node::NEVER;
            settings.periodic_gossip = Some(Periodic {
                every: bench_node::GOSSIP_PERIOD,
                members: bench_node::GOSSIP_MEMBERS,
            });
        }
    };
    lan.with(settings).expect("valid settings")
}
