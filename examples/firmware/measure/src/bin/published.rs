//! Footprint measurement of the published `foca`, including the timer queue and random number
//! generator that its callers must provide.

#![no_std]
#![no_main]

extern crate alloc;

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::num::{NonZeroU8, NonZeroUsize};
use core::time::Duration;

use cortex_m_rt::entry;
use foca::{Config, Foca, Notification, PeriodicParams, PostcardCodec, Runtime, Timer};
use measure::{Member, Network};
use rand::SeedableRng;
use rand::rngs::SmallRng;

foca_codec::node_id!();

impl foca::Identity for NodeId {
    type Addr = SocketAddr;

    fn addr(&self) -> SocketAddr {
        *foca_core::Identity::addr(self)
    }

    fn renew(&self) -> Option<Self> {
        foca_core::Identity::renew(self)
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation() > adversary.generation()
    }
}

/// Pending timers, each with its deadline in microseconds.
type Timers = Vec<(u64, Timer<NodeId>)>;

struct Published {
    foca: Foca<NodeId, PostcardCodec, SmallRng, foca::NoCustomBroadcast>,
    timers: Timers,
}

/// The `Runtime` through which the library sets timers and sends datagrams.
struct SimRuntime<'a> {
    now: u64,
    timers: &'a mut Timers,
    network: &'a mut Network,
}

impl Runtime<NodeId> for SimRuntime<'_> {
    fn notify(&mut self, _: Notification<'_, NodeId>) {}

    fn send_to(&mut self, to: NodeId, data: &[u8]) {
        self.network.send(foca::Identity::addr(&to), data);
    }

    fn submit_after(&mut self, event: Timer<NodeId>, after: Duration) {
        self.timers
            .push((self.now + after.as_micros() as u64, event));
    }
}

impl Member for Published {
    fn new(addr: SocketAddr, members: u16) -> Self {
        let rng = SmallRng::seed_from_u64(addr.port().into());
        Self {
            foca: Foca::new(NodeId::new(addr, 1), lan(members), rng, PostcardCodec),
            timers: Vec::new(),
        }
    }

    fn join(&mut self, now: u64, seed: SocketAddr, network: &mut Network) {
        let runtime = SimRuntime {
            now,
            timers: &mut self.timers,
            network,
        };
        let seed = NodeId::new(seed, 1);
        assert!(self.foca.announce(seed, runtime).is_ok());
    }

    fn receive(&mut self, now: u64, datagram: &[u8], network: &mut Network) {
        let runtime = SimRuntime {
            now,
            timers: &mut self.timers,
            network,
        };
        assert!(self.foca.handle_data(datagram, runtime).is_ok());
    }

    fn tick(&mut self, now: u64, network: &mut Network) {
        let first = |timers: &[(u64, Timer<NodeId>)]| {
            let due = timers
                .iter()
                .enumerate()
                .filter(|(_, timer)| timer.0 <= now);
            due.min_by(|a, b| a.1.cmp(b.1)).map(|(at, _)| at)
        };
        while let Some(at) = first(&self.timers) {
            let (_, timer) = self.timers.swap_remove(at);
            let runtime = SimRuntime {
                now,
                timers: &mut self.timers,
                network,
            };
            assert!(self.foca.handle_timer(timer, runtime).is_ok());
        }
    }

    fn has_peers(&self, others: usize) -> bool {
        self.foca.num_members() == others
    }
}

/// Returns the equivalent of `Config::new_lan`, which requires `std`.
fn lan(members: u16) -> Config {
    let periodic = |millis, members| {
        Some(PeriodicParams {
            frequency: Duration::from_millis(millis),
            num_members: NonZeroUsize::new(members).expect("not zero"),
        })
    };
    let decades = if members < 100 { 1 } else { 2 };
    Config {
        probe_period: Duration::from_secs(1),
        probe_rtt: Duration::from_millis(500),
        max_transmissions: NonZeroU8::new(4 * decades).expect("not zero"),
        suspect_to_down_after: Duration::from_secs(4) * decades.into(),
        periodic_announce: periodic(30_000, 1),
        periodic_announce_to_down_members: periodic(65_000, 2),
        periodic_gossip: periodic(200, 3),
        notify_down_members: true,
        ..Config::simple()
    }
}

#[entry]
fn main() -> ! {
    measure::report::<Published>()
}
