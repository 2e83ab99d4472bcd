//! The advice about generations in `docs/MIGRATING.md`.

use std::net::SocketAddr;

use foca_codec::PostcardCodec;
use foca_core::{Config, Identity, Instant, Member, MigrationStep, State};
use foca_sim_network::Network;
use serde::{Deserialize, Serialize};

use crate::support::cluster::{Configs, announce_all, converged, settle};
use crate::support::identity::{Id, addr, id};
use crate::support::ours::ours;
use crate::support::peer::Implementation;
use crate::support::seconds;

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct RandomId {
    addr: SocketAddr,
    generation: u64,
}

impl Identity for RandomId {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation
    }

    fn renew(&self) -> Option<Self> {
        self.outrank(self.generation)
    }

    fn outrank(&self, generation: u64) -> Option<Self> {
        let generation = generation.max(self.generation).checked_add(1)?;
        Some(Self {
            generation,
            ..*self
        })
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self {
            addr: *addr,
            generation: 0,
        }
    }
}

#[test]
fn guide_outranks_any_generation_in_one_step() {
    let id = RandomId {
        addr: addr(0),
        generation: 7,
    };
    let next = |id: Option<RandomId>| id.map(|id| id.generation);
    assert_eq!(next(id.renew()), Some(8));
    assert_eq!(next(id.outrank(1 << 60)), Some((1 << 60) + 1));
    assert_eq!(next(id.outrank(u64::MAX)), None);
}

#[test]
fn guide_rejoins_after_a_boot_with_a_slow_clock() {
    const NOW_MICROS: u64 = 1_800_000_000_000_000;
    const HOUR_MICROS: u64 = 3_600_000_000;
    for step in [MigrationStep::SendNative, MigrationStep::Complete] {
        let mut network = Network::new(1);
        for (n, generation) in [
            (0, NOW_MICROS),
            (1, NOW_MICROS),
            (1, NOW_MICROS - HOUR_MICROS),
        ] {
            let addr = addr(n);
            let config = Config::lan().migration_step(step);
            let mut node = ours(
                RandomId { addr, generation },
                config,
                PostcardCodec,
                generation + u64::from(n),
            );
            let _ = node.announce(network.now(), &id(0).addr);
            network.remove(&addr);
            network.insert(addr, node);
            network.run_for(seconds(30));
        }
        let [seed, rebooted] = [0, 1].map(|n| network.machine(&addr(n)).expect("a member"));
        let listed: Vec<_> = seed.members().map(|member| member.id).collect();
        assert_eq!(listed, [*rebooted.identity()], "{step:?}");
    }
}

/// Returns whether a member is back a minute after it restarted with a far lower generation.
fn rejoins_with_a_lower_generation(step: MigrationStep) -> bool {
    let configs = Configs {
        ours: Config::lan().migration_step(step),
        ..Configs::lan()
    };
    let high = |n| Id {
        generation: 60_000,
        ..id(n)
    };
    let mut network = configs.unjoined(&[Implementation::Ours; 3], 1, high);
    announce_all(&mut network, 0);
    settle(&mut network);
    network.remove(&addr(2));
    network.insert(addr(2), configs.peer(Implementation::Ours, id(2), 9));
    for _ in 0..60 {
        network.with(&addr(2), |peer, now| peer.announce(now, addr(0)));
        network.run_for(seconds(1));
    }
    converged(&network)
}

#[test]
fn lower_generation_rejoins_only_from_step_2() {
    assert!(!rejoins_with_a_lower_generation(MigrationStep::AcceptBoth));
    assert!(rejoins_with_a_lower_generation(MigrationStep::SendNative));
    assert!(rejoins_with_a_lower_generation(MigrationStep::Complete));
}

#[test]
fn reply_can_be_for_another_generation_than_the_recorded_one() {
    let now = Instant::ZERO;
    // A lower generation is told that it is down, and a higher one has its address verified first.
    for (step, generation) in [(MigrationStep::AcceptBoth, 4), (MigrationStep::Complete, 6)] {
        let config = Config::simple().migration_step(step);
        let with = |generation| Id {
            generation,
            ..id(1)
        };
        let dead = Member {
            id: with(5),
            incarnation: 0,
            state: State::Down,
        };
        let mut seed = ours(id(0), config.clone(), PostcardCodec, 1);
        seed.restore(now, [dead]);
        let mut joiner = ours(with(generation), config, PostcardCodec, 2);
        joiner.announce(now, &addr(0)).expect("a running node");
        let mut buffer = [0; 1_400];
        let announce = joiner.poll_transmit(now, &mut buffer).expect("a datagram");
        let _ = seed.handle_datagram(now, &buffer[..announce.len]);

        let to = *seed.poll_transmit(now, &mut buffer).expect("a reply").to;
        assert_eq!(seed.member(&to), Some(&dead), "{step:?}");
    }
}
