//! A member with an unusual identity. Its shape and codec are chosen at run time, because each
//! additional type would compile the protocol again.

use foca_codec::{
    BincodeCodec, CheckedEnvelope, ClusterTag, PostcardCodec, SealedEnvelope, SealingKey,
};
use foca_core::{Codec, Config, Envelope, Event, Foca, Identity, Instant, Setup};
use foca_core_support::Policy;
use foca_core_support::labels::Labels;
use foca_meta::{Meta, MetaSettings, QueryError};
use foca_sim_network::Machine;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Shape {
    /// Only the address, in 64-byte frames.
    Number,
    /// From 0 to 250 bytes of data.
    Data,
    Map,
}

#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct AnyId {
    pub(super) addr: u16,
    /// 0 in a placeholder, and for [`Shape::Number`].
    pub(super) generation: u64,
    pub(super) data: String,
    pub(super) labels: Labels,
}

impl Identity for AnyId {
    type Addr = u16;

    fn addr(&self) -> &u16 {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation
    }

    fn renew(&self) -> Option<Self> {
        (self.generation > 0).then(|| Self {
            generation: self.generation + 1,
            ..self.clone()
        })
    }

    fn placeholder(addr: &u16) -> Self {
        Self {
            addr: *addr,
            ..Self::default()
        }
    }
}

/// What all members of a cluster have in common. It is also their codec.
#[derive(Clone, Copy, Debug)]
pub(super) struct Format {
    pub(super) shape: Shape,
    pub(super) is_bincode: bool,
    pub(super) is_sealed: bool,
}

impl Format {
    fn codec(self) -> Box<dyn Codec<AnyId>> {
        if self.is_bincode {
            Box::new(BincodeCodec::default())
        } else {
            Box::new(PostcardCodec)
        }
    }

    fn envelope(self, seed: u64, now: Instant) -> Box<dyn Envelope> {
        if !self.is_sealed {
            return Box::new(CheckedEnvelope::default());
        }
        let keys = [SealingKey::new(&[7; 32], ClusterTag::DEFAULT)];
        let minute = (now.as_micros() / 60_000_000) as u32;
        let mut random = [0; 12];
        random[..8].copy_from_slice(&seed.to_be_bytes());
        Box::new(SealedEnvelope::new(keys, now, minute, random).expect("a key"))
    }
}

impl Codec<AnyId> for Format {
    fn encode_identity(&self, identity: &AnyId, out: &mut [u8]) -> Option<usize> {
        if self.shape == Shape::Number {
            return self.encode_addr(&identity.addr, out);
        }
        self.codec().encode_identity(identity, out)
    }

    fn decode_identity(&self, input: &mut &[u8]) -> Option<AnyId> {
        if self.shape == Shape::Number {
            return Some(AnyId::placeholder(&self.decode_addr(input)?));
        }
        self.codec().decode_identity(input)
    }

    fn encode_addr(&self, addr: &u16, out: &mut [u8]) -> Option<usize> {
        self.codec().encode_addr(addr, out)
    }

    fn decode_addr(&self, input: &mut &[u8]) -> Option<u16> {
        self.codec().decode_addr(input)
    }
}

pub(super) struct Host {
    pub(super) foca: Foca<AnyId, Format, Policy<AnyId>>,
    /// `None` if the frames are too small for events.
    pub(super) meta: Option<Meta<AnyId>>,
    pub(super) downs: usize,
    /// The first byte of each delivered event.
    pub(super) events: Vec<u8>,
    pub(super) responses: Vec<Result<Vec<u8>, QueryError>>,
}

impl Host {
    pub(super) fn new(identity: AnyId, format: Format, seed: u64, now: Instant) -> Self {
        let has_meta = format.shape != Shape::Number;
        let config = Config::lan().with(|settings| {
            settings.extensions = has_meta;
            if !has_meta {
                // Sealing leaves too little of 64 bytes.
                settings.datagram_bytes_max = if format.is_sealed { 96 } else { 64 };
            }
        });
        let setup = Setup {
            identity,
            config: config.expect("valid"),
            codec: format,
            broadcasts: Policy::versions(),
            envelope: format.envelope(seed, now),
            seed,
        };
        let foca = Foca::new(setup, now).expect("an identity that fits");
        Self {
            meta: has_meta.then(|| Meta::new(MetaSettings::default(), seed, now, &foca)),
            foca,
            downs: 0,
            events: Vec::new(),
            responses: Vec::new(),
        }
    }

    /// Takes all output, and checks what must hold during faults too.
    pub(super) fn drain(&mut self, now: Instant) {
        while let Some(event) = self.foca.poll_event() {
            if let Some(meta) = &mut self.meta {
                meta.handle_event(now, &event, &self.foca);
            }
            self.downs += usize::from(matches!(event, Event::MemberDown(_)));
            if let Event::MemberUp(id) = event {
                let is_real = id.generation > 0 || self.foca.codec().shape == Shape::Number;
                assert!(is_real, "a placeholder has become a member");
            }
        }

        let Some(meta) = &mut self.meta else {
            return;
        };
        while let Some(event) = meta.poll_user_event() {
            assert!(!self.events.contains(&event.bytes[0]), "twice: {event:?}");
            self.events.push(event.bytes[0]);
        }
        while let Some(query) = meta.poll_query(now) {
            assert_eq!(meta.respond(&query, 0, &query.payload, &self.foca), Ok(()));
        }
        while let Some((_, response)) = meta.poll_response() {
            self.responses.push(response);
        }
    }
}

impl Machine for Host {
    type Addr = u16;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let is_accepted = self.foca.handle_datagram(now, datagram).is_ok();
        self.drain(now);
        if is_accepted && let Some(meta) = &mut self.meta {
            meta.handle_extension(now, &mut self.foca);
        }
        self.drain(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.foca.handle_timeout(now);
        self.drain(now);
        if let Some(meta) = &mut self.meta {
            meta.handle_timeout(now, &mut self.foca);
        }
        self.drain(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(u16, usize)> {
        Machine::poll_transmit(&mut self.foca, now, out)
            .or_else(|| self.meta.as_mut()?.poll_transmit(now, &mut self.foca, out))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let meta = self.meta.as_ref().and_then(Meta::poll_timeout);
        self.foca.poll_timeout().into_iter().chain(meta).min()
    }
}
