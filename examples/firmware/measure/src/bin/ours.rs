//! Footprint measurement of `foca-core` with `foca-codec`.

#![no_std]
#![no_main]

extern crate alloc;

use alloc::boxed::Box;
use core::net::SocketAddr;

use cortex_m_rt::entry;
use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Foca, Instant, NoBroadcasts, Setup};
use measure::{Member, Network};

foca_codec::node_id!();

struct Ours(Foca<NodeId, PostcardCodec>);

impl Ours {
    fn output(&mut self, now: Instant, network: &mut Network) {
        let mut buffer = [0; 1_232];
        while let Some(transmit) = self.0.poll_transmit(now, &mut buffer) {
            let (to, len) = (*transmit.to, transmit.len);
            network.send(to, &buffer[..len]);
        }
        while self.0.poll_event().is_some() {}
    }
}

impl Member for Ours {
    fn new(addr: SocketAddr, _: u16) -> Self {
        let setup = Setup {
            identity: NodeId::new(addr, 1),
            config: Config::lan(),
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: Box::new(CheckedEnvelope::default()),
            seed: addr.port().into(),
        };
        // `expect` would link the error's formatting code.
        let Ok(foca) = Foca::new(setup, Instant::ZERO) else {
            panic!("no datagram has room for the identity")
        };
        Self(foca)
    }

    fn join(&mut self, now: u64, seed: SocketAddr, network: &mut Network) {
        let now = Instant::from_micros(now);
        assert!(self.0.announce(now, &seed).is_ok());
        self.output(now, network);
    }

    fn receive(&mut self, now: u64, datagram: &[u8], network: &mut Network) {
        let now = Instant::from_micros(now);
        assert!(self.0.handle_datagram(now, datagram).is_ok());
        self.output(now, network);
    }

    fn tick(&mut self, now: u64, network: &mut Network) {
        let now = Instant::from_micros(now);
        self.0.handle_timeout(now);
        self.output(now, network);
    }

    fn has_peers(&self, others: usize) -> bool {
        self.0.members().len() == others
    }
}

#[entry]
fn main() -> ! {
    measure::report::<Ours>()
}
