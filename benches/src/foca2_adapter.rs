//! Benchmark adapter for `foca` 2.0.0 from crates.io.

use std::hint::black_box;
use std::num::{NonZeroU8, NonZeroU32, NonZeroUsize};
use std::time::Duration;

use foca::{
    Config, Foca, Member, Notification, PeriodicParams, PostcardCodec, Runtime, State, Timer,
};
use foca_core::Wire;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use crate::Implementation;
use crate::bench_node::{self, BenchNode, Decoded, Message, Mode, SendCounter};
use crate::identity::{BenchIdentity, Id};

/// A `foca::Foca` with the fastest random number generator that it accepts.
pub(crate) struct Published<I: BenchIdentity + foca::Identity = Id> {
    foca: Foca<I, PostcardCodec, SmallRng, foca::NoCustomBroadcast>,
    runtime: BenchRuntime<I>,
}

/// A runtime that counts datagrams without copying them and keeps only the gossip timer.
struct BenchRuntime<I> {
    sent: SendCounter,
    notifications: u64,
    gossip: Option<Timer<I>>,
}

impl<I: foca::Identity> Runtime<I> for BenchRuntime<I> {
    fn notify(&mut self, notification: Notification<'_, I>) {
        self.notifications += 1;
        black_box(notification);
    }

    fn send_to(&mut self, to: I, data: &[u8]) {
        black_box(to);
        self.sent.record(data);
    }

    fn submit_after(&mut self, event: Timer<I>, after: Duration) {
        if matches!(event, Timer::PeriodicGossip(_)) {
            self.gossip = Some(event);
        } else {
            black_box((event, after));
        }
    }
}

impl<I: BenchIdentity + foca::Identity> Published<I> {
    fn add_members(&mut self, others: &[I], incarnation: u32, broadcast: bool) {
        let incarnation = u16::try_from(incarnation).expect("16 bits");
        let members = others
            .iter()
            .map(|id| Member::new(id.clone(), incarnation, State::Alive));
        self.foca
            .apply_many(members, broadcast, &mut self.runtime)
            .expect("members that can be encoded");
    }
}

impl<I: BenchIdentity + foca::Identity> BenchNode<I> for Published<I> {
    fn new(_: Implementation, members: usize, mode: Mode, _room: usize) -> Self {
        let members = u32::try_from(members).ok().and_then(NonZeroU32::new);
        let mut config = Config::new_lan(members.expect("1 to 2^32 - 1 members"));
        config.max_packet_size =
            NonZeroUsize::new(bench_node::DATAGRAM_BYTES_MAX).expect("more than 0");
        config.max_transmissions =
            NonZeroU8::new(bench_node::TRANSMISSIONS_MAX).expect("more than 0");
        config.periodic_announce = None;
        config.periodic_announce_to_down_members = None;
        config.periodic_gossip = (mode == Mode::Gossip).then_some(PeriodicParams {
            frequency: bench_node::GOSSIP_PERIOD,
            num_members: NonZeroUsize::new(bench_node::GOSSIP_MEMBERS).expect("more than 0"),
        });
        let random = SmallRng::seed_from_u64(0xF0CA);
        Self {
            foca: Foca::new(I::numbered(0), config, random, PostcardCodec),
            runtime: BenchRuntime {
                sent: SendCounter::default(),
                notifications: 0,
                gossip: None,
            },
        }
    }

    fn write(&self, from: I, message: Message<I>, updates: &[foca_core::Member<I>]) -> Vec<u8> {
        bench_node::write(Wire::Foca2, from, message, updates)
    }

    fn read(&self, datagram: &[u8]) -> Decoded<I> {
        bench_node::read(Wire::Foca2, datagram)
    }

    fn restore(&mut self, others: &[I], incarnation: u32) {
        self.add_members(others, incarnation, false);
    }

    fn merge(&mut self, others: &[I], incarnation: u32) {
        self.add_members(others, incarnation, true);
    }

    /// Does nothing, because `foca` 2.0.0 has no address validation.
    fn verify_addresses(&mut self, _others: &[I]) {}

    fn receive(&mut self, datagram: &[u8]) {
        self.foca
            .handle_data(datagram, &mut self.runtime)
            .expect("a datagram that is accepted");
    }

    fn gossip(&mut self) {
        let timer = self.runtime.gossip.take().expect("gossip was scheduled");
        self.foca
            .handle_timer(timer, &mut self.runtime)
            .expect("members that can be encoded");
    }

    fn members(&self) -> usize {
        self.foca.num_members()
    }

    fn incarnation(&self, id: &I) -> Option<u32> {
        let mut members = self.foca.iter_members();
        let member = members.find(|member| member.id() == id)?;
        Some(member.incarnation().into())
    }

    fn changes(&self) -> u64 {
        self.runtime.notifications + self.foca.updates_backlog() as u64
    }

    fn sent(&self) -> &SendCounter {
        &self.runtime.sent
    }

    fn sent_mut(&mut self) -> &mut SendCounter {
        &mut self.runtime.sent
    }
}
