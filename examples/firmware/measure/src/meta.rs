//! A member with `foca-meta` and default limits, which has metadata, reads events and responds to
//! queries.

use alloc::boxed::Box;
use core::hint::black_box;
use core::net::SocketAddr;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Foca, Instant, NoBroadcasts, Setup};
use foca_meta::{Meta, MetaSettings};

use crate::{Member, Network};

foca_codec::node_id!();

/// About the size of a name and three tags.
const VALUE: [u8; 50] = [1; 50];

pub struct Node {
    pub foca: Foca<NodeId, PostcardCodec>,
    pub meta: Meta<NodeId>,
    /// The number of events and queries that it has handled.
    pub handled: usize,
}

impl Member for Node {
    fn new(addr: SocketAddr, _: u16) -> Self {
        // `expect` would link the errors' formatting code.
        let Ok(config) = Config::lan().with(|settings| settings.extensions = true) else {
            panic!("the preset allows no extensions")
        };
        let seed = addr.port().into();
        let setup = Setup {
            identity: NodeId::new(addr, 1),
            config,
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: Box::new(CheckedEnvelope::default()),
            seed,
        };
        let Ok(foca) = Foca::new(setup, Instant::ZERO) else {
            panic!("no datagram has room for the identity")
        };
        let mut meta = Meta::new(MetaSettings::default(), seed, Instant::ZERO, &foca);
        assert!(meta.set(Instant::ZERO, &VALUE, &foca).is_ok());
        Self {
            foca,
            meta,
            handled: 0,
        }
    }

    fn join(&mut self, now: u64, seed: SocketAddr, _: &mut Network) {
        assert!(self.foca.announce(Instant::from_micros(now), &seed).is_ok());
    }

    fn receive(&mut self, now: u64, datagram: &[u8], _: &mut Network) {
        let now = Instant::from_micros(now);
        if self.foca.handle_datagram(now, datagram).is_ok() {
            self.meta.handle_extension(now, &mut self.foca);
        }
    }

    fn tick(&mut self, now: u64, network: &mut Network) {
        let Self {
            foca,
            meta,
            handled,
        } = self;
        let now = Instant::from_micros(now);

        foca.handle_timeout(now);
        while let Some(event) = foca.poll_event() {
            meta.handle_event(now, &event, foca);
        }
        if meta.poll_timeout().is_some_and(|due| due <= now) {
            meta.handle_timeout(now, foca);
        }

        while let Some(addr) = meta.poll_change() {
            black_box(meta.get(&addr, foca));
        }
        while meta.poll_user_event().is_some() {
            *handled += 1;
        }
        while let Some(query) = meta.poll_query(now) {
            assert!(meta.respond(&query, 0, b"21.5", foca).is_ok());
            *handled += 1;
        }

        let mut buffer = [0; 1_232];
        while let Some(transmit) = foca.poll_transmit(now, &mut buffer) {
            network.send(*transmit.to, &buffer[..transmit.len]);
        }
        while let Some((to, len)) = meta.poll_transmit(now, foca, &mut buffer) {
            network.send(to, &buffer[..len]);
        }
    }

    fn has_peers(&self, others: usize) -> bool {
        self.foca.members().len() == others
    }
}
