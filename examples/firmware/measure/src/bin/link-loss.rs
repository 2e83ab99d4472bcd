//! Checks that the firmware's heap suffices for a join, two minutes without a link, and the return.
//!
//! The measured member has the firmware's limits, envelope and allocator, and its peers have the
//! default limits.

#![no_std]
#![no_main]

extern crate alloc;

#[path = "../../../src/envelope.rs"]
mod envelope;
#[path = "../../../src/heap.rs"]
mod heap;

use core::net::SocketAddr;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};

use cortex_m_rt::entry;
use cortex_m_semihosting::hprintln;
use foca_codec::PostcardCodec;
use foca_core::{Config, Foca, Instant, NoBroadcasts, Setup, Status};
use measure::{Cluster, MEASURED, Member, Network, new_measured};

/// What the firmware allocates besides the protocol: its socket, command line and sorted view.
const FIRMWARE_BYTES: usize = 5 * 1_024;

/// The slowest that the firmware sends, which is when every datagram waits for ARP in vain.
const SEND_MICROS: u64 = 20_000;

const JOIN_RETRY_MICROS: u64 = 1_500_000;

/// Gives each member of each cluster another random seed.
static CREATED: AtomicU32 = AtomicU32::new(0);

foca_codec::node_id!();

struct Node<const IS_LOCAL: bool> {
    foca: Foca<NodeId, PostcardCodec>,
    seed: Option<SocketAddr>,
    buffer: [u8; 1_232],
}

impl<const IS_LOCAL: bool> Member for Node<IS_LOCAL> {
    fn new(addr: SocketAddr, _: u16) -> Self {
        let mut config = if IS_LOCAL {
            Config::local()
        } else {
            Config::lan()
        };
        if addr.port() == MEASURED {
            config = config
                .with(heap::set_limits)
                .expect("limits that fit together");
        }
        let seed = CREATED.fetch_add(1, Relaxed).into();
        let setup = Setup {
            identity: NodeId::new(addr, 1),
            config,
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: envelope::new(Instant::ZERO, seed),
            seed,
        };
        let foca = Foca::new(setup, Instant::ZERO).expect("a datagram has room for the identity");
        Self {
            foca,
            seed: None,
            buffer: [0; 1_232],
        }
    }

    fn join(&mut self, _: u64, seed: SocketAddr, _: &mut Network) {
        self.seed = Some(seed);
    }

    fn receive(&mut self, now: u64, datagram: &[u8], _: &mut Network) {
        let _ = self
            .foca
            .handle_datagram(Instant::from_micros(now), datagram);
    }

    fn tick(&mut self, micros: u64, network: &mut Network) {
        if !micros.is_multiple_of(SEND_MICROS) {
            return;
        }
        let now = Instant::from_micros(micros);
        self.foca.handle_timeout(now);
        if self.foca.status() == Status::Alone
            && micros.is_multiple_of(JOIN_RETRY_MICROS)
            && let Some(seed) = &self.seed
        {
            let _ = self.foca.announce(now, seed);
        }
        while let Some(transmit) = self.foca.poll_transmit(now, &mut self.buffer) {
            network.send(*transmit.to, &self.buffer[..transmit.len]);
            if self.foca.identity().socket_addr().port() == MEASURED {
                break;
            }
        }
        while self.foca.poll_event().is_some() {}
    }

    fn has_peers(&self, others: usize) -> bool {
        self.foca.members().len() == others
    }
}

fn check<M: Member>(preset: &str, members: u16, heap_bytes: usize) {
    let mut cluster = Cluster::<M>::form(members, 10);
    let mut device = new_measured(members);
    cluster.join(&mut device, 10);
    cluster.has_link = false;
    cluster.run(Some(&mut device), 120);
    assert!(
        !cluster.is_complete(&device),
        "the lost link went unnoticed"
    );
    cluster.has_link = true;
    cluster.run(Some(&mut device), 30);
    assert!(cluster.is_complete(&device), "the member did not return");

    let peak = measure::heap::take_peak_bytes();
    let extent = measure::heap::take_extent_bytes();
    hprintln!(
        "{} members, {}: peak {} B, with fragmentation {} B",
        members,
        preset,
        peak,
        extent
    );
    assert!(
        extent + FIRMWARE_BYTES <= heap_bytes,
        "a heap of {heap_bytes} B is too small"
    );
}

#[entry]
fn main() -> ! {
    measure::heap::init();
    for (members, heap_bytes) in [
        (10, 24 * 1_024 + envelope::HEAP_BYTES),
        (heap::MEMBERS_MAX as u16, heap::HEAP_BYTES),
    ] {
        check::<Node<false>>("lan", members, heap_bytes);
        check::<Node<true>>("local", members, heap_bytes);
    }
    measure::exit()
}
