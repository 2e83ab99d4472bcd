//! Baseline binary without a protocol, whose footprint is subtracted from that of the other
//! binaries.

#![no_std]
#![no_main]

use core::net::SocketAddr;

use cortex_m_rt::entry;
use measure::{Member, Network};

/// A stub member that sends one byte per second, so that all of the network code is linked.
struct Baseline(SocketAddr);

impl Member for Baseline {
    fn new(addr: SocketAddr, _: u16) -> Self {
        Self(addr)
    }

    fn join(&mut self, _: u64, seed: SocketAddr, network: &mut Network) {
        network.send(seed, &[0]);
    }

    fn receive(&mut self, _: u64, _: &[u8], _: &mut Network) {}

    fn tick(&mut self, now: u64, network: &mut Network) {
        if now.is_multiple_of(1_000_000) {
            network.send(self.0, &[0]);
        }
    }

    fn has_peers(&self, _: usize) -> bool {
        true
    }
}

#[entry]
fn main() -> ! {
    measure::report::<Baseline>()
}
