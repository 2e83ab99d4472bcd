//! Fuzz target for a small cluster whose network, clock and API calls are driven by the input.
//!
//! The input can drop, delay, duplicate, corrupt and forge datagrams, or let the cluster run
//! freely.

use std::collections::VecDeque;
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Instant, MAGIC, Member, State, Stats, Unsent};
use foca_sim::check::Id;

use crate::input::Input;
use crate::packet;
use crate::subject::{Subject, config};

/// The smallest cluster in which confirmations shorten a suspicion: the suspect, the first node to
/// suspect it, and three to confirm.
const MEMBERS: u16 = 5;

/// Maximum number of datagrams in flight.
const IN_FLIGHT_MAX: usize = 64;

/// Maximum number of timers fired while the cluster runs freely, which bounds the run time of an
/// input.
const ROUNDS_MAX: usize = 1_000;

/// Delivery passes per timer. An indirect probe needs four hops to return its ack.
const HOPS: usize = 4;

struct Schedule {
    now: Instant,
    members: Vec<Subject<PostcardCodec>>,
    in_flight: VecDeque<(u16, Vec<u8>)>,
    rounds_left: usize,
}

pub(crate) fn schedule(bytes: &[u8]) {
    run(bytes);
}

/// Runs the schedule encoded in `bytes` and returns each node's counters.
pub(crate) fn run(bytes: &[u8]) -> Vec<Stats> {
    let mut input = Input::new(bytes);
    let choice = input.byte();
    let member = |addr| {
        let member = Subject::new(Id::first(addr), config(choice), PostcardCodec);
        match choice / 64 % 2 {
            0 => member.with_members(0..MEMBERS),
            // These nodes start alone and have to join.
            _ => member,
        }
    };
    let mut schedule = Schedule {
        now: Instant::ZERO,
        members: (0..MEMBERS).map(member).collect(),
        in_flight: VecDeque::new(),
        rounds_left: ROUNDS_MAX,
    };
    while !input.is_empty() {
        let step = input.byte();
        schedule.step(&mut input, step);
    }
    schedule.finish();
    schedule
        .members
        .iter()
        .map(|member| member.foca.stats())
        .collect()
}

impl Schedule {
    fn step(&mut self, input: &mut Input<'_>, step: u8) {
        let index = usize::from(step) % self.members.len();
        let step = step / MEMBERS as u8;
        match step {
            0..6 => self.deliver(input),
            6..9 => self.pass(Duration::from_millis(input.number().into())),
            9..12 => self.advance_to_deadline(index),
            12..18 => {
                let to = *self.members[index].foca.identity();
                let body = |input: &mut Input<'_>| input.length_prefixed().to_vec();
                let datagram = packet::native(input, to, body);
                self.receive(index, &datagram);
            }
            18..20 => {
                let datagram = packet::sealed(input.length_prefixed());
                self.receive(index, &datagram);
            }
            20 => self.receive(index, input.length_prefixed()),
            21..24 => self.collect(index),
            24..26 => self.send_one(index, input),
            26..28 => self.members[index].drain_events(),
            28..34 => self.run_freely(input),
            _ => self.command(index, step, input),
        }
        for member in &mut self.members {
            member.assert_invariants();
        }
    }

    /// Calls the API method selected by `step` on node `index`.
    fn command(&mut self, index: usize, step: u8, input: &mut Input<'_>) {
        let now = self.now;
        let member = &mut self.members[index];
        if (36..39).contains(&step) {
            // Check pending events before the node leaves or changes its identity.
            member.drain_events();
        }

        let foca = &mut member.foca;
        match step {
            34..36 => {
                let _ = foca.announce(now, &u16::from(input.byte() % 6));
            }
            36 => {
                foca.leave(now);
                member.reset_event_checks();
            }
            37..39 => {
                // Keep the address, because any other already belongs to a peer.
                let life = packet::identity(input).life;
                let next = Id {
                    life,
                    ..*foca.identity()
                };
                if foca.set_identity(now, next).is_ok() {
                    member.reset_event_checks();
                }
            }
            39..41 => {
                let _ = foca.broadcast(now, input.length_prefixed());
            }
            41..43 => foca.merge(now, records(input)),
            43..45 => foca.restore(now, records(input)),
            45..47 => {
                let _ = foca.set_config(now, config(input.byte()));
            }
            _ => foca.handle_timeout(now),
        }
    }

    fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
        for member in &mut self.members {
            member.fire_timers(self.now);
        }
    }

    fn advance_to_deadline(&mut self, index: usize) {
        let deadline = self.members[index].foca.poll_timeout();
        self.now = self.now.max(deadline.unwrap_or(self.now));
        self.pass(Duration::ZERO);
    }

    /// Lets the cluster run freely for a number of timers, with instant delivery except on links
    /// that the input blocks.
    fn run_freely(&mut self, input: &mut Input<'_>) {
        let [drop_to, drop_from] = [input.byte(), input.byte()];
        let rounds = usize::from(input.byte()).min(self.rounds_left);
        self.rounds_left -= rounds;
        for _ in 0..rounds {
            let deadlines = self.members.iter().map(|member| member.foca.poll_timeout());
            let Some(next) = deadlines.flatten().min() else {
                return;
            };
            self.now = self.now.max(next);
            self.pass(Duration::ZERO);
            for _ in 0..HOPS {
                self.exchange(drop_to, drop_from);
            }
        }
    }

    /// Delivers all pending datagrams, except to nodes in the bitmask `drop_to` and from nodes in
    /// `drop_from`.
    fn exchange(&mut self, drop_to: u8, drop_from: u8) {
        for index in 0..self.members.len() {
            let datagrams = self.members[index].drain(self.now);
            if drop_from >> index & 1 == 0 {
                datagrams
                    .into_iter()
                    .for_each(|(to, datagram)| self.enqueue(to, datagram));
            }
        }
        for (to, datagram) in std::mem::take(&mut self.in_flight) {
            if drop_to >> to & 1 == 0 {
                self.receive(to.into(), &datagram);
            }
        }
    }

    fn receive(&mut self, index: usize, datagram: &[u8]) {
        let _ = self.members[index].foca.handle_datagram(self.now, datagram);
    }

    /// Moves all outgoing datagrams of a node onto the network.
    fn collect(&mut self, index: usize) {
        for (to, datagram) in self.members[index].drain(self.now) {
            self.enqueue(to, datagram);
        }
    }

    fn enqueue(&mut self, to: u16, datagram: Vec<u8>) {
        if to < MEMBERS && self.in_flight.len() < IN_FLIGHT_MAX {
            self.in_flight.push_back((to, datagram));
        }
    }

    /// Polls one datagram from a node, possibly with a short buffer or a send error.
    fn send_one(&mut self, index: usize, input: &mut Input<'_>) {
        let choice = input.byte();
        let capacity = if choice < 16 {
            usize::from(choice) * 16
        } else {
            300
        };
        let Some((to, datagram)) = self.members[index].next_datagram(self.now, capacity) else {
            return;
        };
        let foca = &mut self.members[index].foca;
        match choice % 4 {
            0 => foca.handle_unsent(self.now, Unsent::Failed),
            1 => {
                foca.handle_unsent(self.now, Unsent::Blocked);
                self.now = self.now + Duration::from_millis(input.number().into());
                self.members[index].foca.handle_sent(self.now);
                self.enqueue(to, datagram);
            }
            _ => self.enqueue(to, datagram),
        }
    }

    /// Delivers, duplicates, corrupts, delays or drops the oldest datagram in flight.
    fn deliver(&mut self, input: &mut Input<'_>) {
        let Some((to, mut datagram)) = self.in_flight.pop_front() else {
            return;
        };
        let choice = input.byte();
        match choice {
            0..128 => {}
            128..160 => self.enqueue(to, datagram.clone()),
            160..176 => return,
            176..192 => return self.enqueue(to, datagram),
            _ => {
                let at = usize::from(input.number());
                let value = input.byte();
                let len = datagram.len();
                if let Some(byte) = datagram.get_mut(at % len.max(1)) {
                    *byte = value;
                }
                if datagram.starts_with(&MAGIC) && len >= 11 {
                    datagram = packet::sealed(&datagram[7..len - 4]);
                }
            }
        }
        self.receive(usize::from(to), &datagram);
    }

    /// Fires overdue timers, drains all queues and checks the invariants one last time.
    fn finish(&mut self) {
        for index in 0..self.members.len() {
            self.members[index].fire_timers(self.now);
            self.collect(index);
            self.members[index].drain_events();
            self.members[index].assert_invariants();
        }
    }
}

fn records(input: &mut Input<'_>) -> Vec<Member<Id>> {
    let count = input.byte() % 8;
    let record = |input: &mut Input<'_>| Member {
        id: packet::identity(input),
        incarnation: packet::incarnation(input),
        state: match input.byte() % 4 {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Down,
            _ => State::Left,
        },
    };
    (0..count).map(|_| record(input)).collect()
}
