//! Members whose identities are unlike the agent's, under random restarts, partitions and loss.

mod host;

use foca_core::{Identity as _, State};
use foca_core_support::labels::{labels, seed_labels};
use foca_core_support::random::SplitMix64;
use foca_core_support::{salted, seconds, seed_count};
use foca_sim_network::{Link, Network};

use host::{AnyId, Format, Host, Shape};

const MEMBERS: u16 = 9;
const SEED: u16 = 0;
const FAULTS: usize = 6;

struct Run {
    network: Network<Host>,
    format: Format,
    random: SplitMix64,
    /// The number of the latest message.
    sent: u8,
}

impl Run {
    fn start(&mut self, addr: u16) {
        let now = self.network.now();
        let mut identity = AnyId::placeholder(&addr);
        if self.format.shape != Shape::Number {
            identity.generation = 1 + now.as_micros() / 1_000;
        }
        match self.format.shape {
            Shape::Number => {}
            Shape::Data => {
                let lengths = [0, 250, self.random.below(251)];
                identity.data = "x".repeat(lengths[self.random.below(3)]);
            }
            Shape::Map => identity.labels = labels(3 + self.random.below(6) as u8),
        }

        let mut host = Host::new(identity, self.format, self.random.next_u64(), now);
        if let Some(meta) = &mut host.meta {
            meta.set(now, &[addr as u8], &host.foca).expect("short");
        }
        self.network.remove(&addr);
        self.network.insert(addr, host);
    }

    /// Lets time pass, while members retry the seed as `Foca::announce` advises.
    fn wait(&mut self, duration_seconds: usize) {
        for _ in 0..duration_seconds {
            for addr in 1..MEMBERS {
                self.network.with(&addr, |host, now| {
                    if !host.foca.members().any(|it| it.id.addr == SEED) {
                        let _ = host.foca.announce(now, &SEED);
                    }
                });
            }
            self.network.run_for(seconds(1));
        }
    }

    fn any_member(&mut self) -> u16 {
        self.random.below(MEMBERS.into()) as u16
    }

    fn set_loss(&mut self, percent: u32) {
        self.network.set_link(Link {
            loss_per_million: percent * 10_000,
            ..Link::default()
        });
    }

    /// Sends the next number as a custom broadcast, and as an event where that fits.
    fn send(&mut self) {
        self.sent += 1;
        let (from, bytes) = (self.any_member(), [self.sent, 1]);
        self.network.with(&from, |host, now| {
            host.foca.broadcast(now, &bytes).expect("short");
            if let Some(meta) = &mut host.meta {
                meta.send_event(now, &bytes, &host.foca).expect("short");
            }
            host.drain(now);
        });
    }

    fn fault(&mut self) {
        self.set_loss(5);
        self.send();

        let (victim, duration) = (self.any_member(), 1 + self.random.below(40));
        let kind = self.random.below(3);
        if kind == 0 {
            let is_cut = move |a: &u16, b: &u16| (*a <= victim) != (*b <= victim);
            self.network.partition(is_cut);
            self.wait(duration);
            self.network.heal();
        } else {
            if kind == 1 {
                self.network.with(&victim, |host, now| host.foca.leave(now));
                self.wait(3);
            }
            self.network.remove(&victim);
            self.wait(duration);
            self.start(victim);
        }

        self.wait(10);
        self.set_loss(0);
    }

    /// Checks that all members know each other, with their metadata.
    fn check_views(&self) {
        for (at, host) in self.network.machines() {
            for (addr, peer) in self.network.machines().filter(|(addr, _)| *addr != at) {
                let known = host.foca.member(addr).map(|it| (&it.id, it.state));
                assert_eq!(known, Some((peer.foca.identity(), State::Alive)), "at {at}");
                if let Some(meta) = &host.meta {
                    let value = meta.get(addr, &host.foca).map(|bytes| bytes[0]);
                    assert_eq!(value, Some(*addr as u8), "at {at}");
                }
            }
        }
    }

    /// Checks that a healthy cluster delivers everything, and declares no member down.
    fn check_delivery(&mut self) {
        let first = self.sent + 1;
        for addr in 0..MEMBERS {
            self.network.with(&addr, |host, now| {
                host.downs = 0;
                host.responses.clear();
                let peer = host.foca.member(&((addr + 1) % MEMBERS)).expect("known");
                let peer = peer.id.clone();
                if let Some(meta) = &mut host.meta {
                    meta.query(now, &peer, ("echo", &[first]), seconds(5), &mut host.foca)
                        .expect("short");
                }
            });
            self.send();
            self.wait(1);
        }
        self.wait(30);

        for (at, host) in self.network.machines() {
            assert_eq!(host.downs, 0, "at {at}");
            assert!(host.meta.is_none() || host.responses == [Ok(vec![first])]);
            for number in first..=self.sent {
                let has_broadcast = host.foca.broadcasts().latest.contains_key(&number);
                assert!(has_broadcast, "broadcast {number} missed {at}");
                let has_event = host.meta.is_none() || host.events.contains(&number);
                assert!(has_event, "event {number} missed {at}");
            }
        }
    }
}

/// Every four seeds cover both codecs, with and without sealing.
fn check(shape: Shape) {
    for seed in 0..seed_count(4).into() {
        let format = Format {
            shape,
            is_bincode: seed & 1 != 0,
            is_sealed: seed & 2 != 0,
        };
        println!("seed {seed}: {format:?}");
        seed_labels(seed);
        let mut run = Run {
            network: Network::new(salted(seed)),
            format,
            random: SplitMix64::new(seed),
            sent: 0,
        };

        (0..MEMBERS).for_each(|addr| run.start(addr));
        run.wait(60);
        run.check_views();
        for _ in 0..FAULTS {
            run.fault();
            run.wait(60);
            run.check_views();
            run.check_delivery();
        }
    }
}

#[test]
fn number_in_small_frames() {
    check(Shape::Number);
}

#[test]
fn data_of_unequal_length() {
    check(Shape::Data);
}

#[test]
fn map_in_any_order() {
    check(Shape::Map);
}
