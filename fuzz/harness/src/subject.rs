//! The node under test, its invariants, and the single-datagram fuzz targets.

use std::ops::Range;

use foca_codec::bincode::config::standard;
use foca_codec::{BincodeCodec, CheckedEnvelope, PostcardCodec};
use foca_core::{Codec, Config, Foca, Instant, Member, Setup};
use foca_sim::check::{EventAccount, Id, Numbered};

use crate::input::Input;
use crate::packet;

/// Limits are low so that the fuzzer can reach them.
const MEMBERS_MAX: usize = 12;
const OUTBOX_MAX: usize = 20;
const EVENTS_MAX: usize = 16;

/// Maximum number of timeouts at one instant before the node is considered to be spinning.
const TIMEOUTS_MAX: usize = 100;

/// Returns the config selected by the bits of `choice`. Bit 2 selects `Wire::Foca2`.
pub(crate) fn config(choice: u8) -> Config {
    let preset = match choice % 4 {
        0 => Config::local(),
        1 => Config::lan(),
        2 => Config::simple(),
        _ => Config::wan(),
    };
    let preset = match choice / 4 % 2 {
        0 => preset,
        _ => preset.foca2(),
    };
    preset
        .with(|settings| {
            settings.members_max = MEMBERS_MAX;
            settings.outbox_max = OUTBOX_MAX;
            settings.events_max = EVENTS_MAX;
            settings.broadcasts_max = 5;
            settings.datagram_bytes_max = 300;
            if choice / 8 % 2 == 1 {
                settings.bytes_per_second_max = core::num::NonZeroU32::new(2_000);
            }
            if choice / 16 % 2 == 1 {
                settings.accept = foca_core::Accept::Both;
            }
            if choice / 32 % 2 == 1 {
                settings.forget_after = Some(settings.pause_tolerance + settings.probe_period * 3);
            }
        })
        .expect("valid config")
}

/// A node together with the state needed to check its invariants.
pub(crate) struct Subject<C: Codec<Id>> {
    pub(crate) foca: Foca<Id, C, Numbered>,
    account: EventAccount,
    last_seen: (Id, u32),
}

impl<C: Codec<Id>> Subject<C> {
    pub(crate) fn new(id: Id, config: Config, codec: C) -> Self {
        let setup = Setup {
            identity: id,
            config,
            codec,
            broadcasts: Numbered::default(),
            envelope: Box::new(CheckedEnvelope::default()),
            seed: u64::from(id.addr) + 7,
        };
        let foca = Foca::new(setup, Instant::ZERO).expect("identity fits a datagram");
        Self {
            account: EventAccount::default(),
            last_seen: (id, foca.incarnation()),
            foca,
        }
    }

    /// Adds live members, so that the node has peers to gossip to.
    pub(crate) fn with_members(mut self, addresses: Range<u16>) -> Self {
        let own = self.foca.identity().addr;
        let others = addresses
            .filter(|addr| *addr != own)
            .map(|addr| Member::alive(Id::first(addr)));
        self.foca.merge(Instant::ZERO, others);
        self.drain_events();
        self
    }

    /// Fires timers until the next deadline is in the future.
    pub(crate) fn fire_timers(&mut self, now: Instant) {
        for _ in 0..TIMEOUTS_MAX {
            if self.foca.poll_timeout().is_none_or(|at| at > now) {
                return;
            }
            self.foca.handle_timeout(now);
        }
        panic!("timer stuck at {:?}, now is {now}", self.foca.next_timer());
    }

    /// Polls one datagram into a buffer of `capacity` bytes, and returns it with its destination.
    pub(crate) fn next_datagram(
        &mut self,
        now: Instant,
        capacity: usize,
    ) -> Option<(u16, Vec<u8>)> {
        let longest = self.foca.config().datagram_bytes_max;
        let mut out = vec![0; capacity];
        let transmit = self.foca.poll_transmit(now, &mut out)?;
        let to = *transmit.to;
        let len = transmit.len;
        assert!(len <= longest && len <= capacity, "{len} bytes");
        assert_ne!(
            to,
            self.foca.identity().addr,
            "datagram addressed to the local node"
        );
        out.truncate(len);
        Some((to, out))
    }

    /// Drains all outgoing datagrams.
    pub(crate) fn drain(&mut self, now: Instant) -> Vec<(u16, Vec<u8>)> {
        let capacity = self.foca.config().datagram_bytes_max;
        let datagrams = std::iter::from_fn(|| self.next_datagram(now, capacity));
        // A probe's `Ping` is sent even if the outbox is full.
        let datagrams: Vec<_> = datagrams.take(OUTBOX_MAX + 2).collect();
        assert!(
            datagrams.len() <= OUTBOX_MAX + 1,
            "poll_transmit exceeded the outbox limit"
        );
        datagrams
    }

    /// Drains all events, checking their order and their consistency with the member list.
    pub(crate) fn drain_events(&mut self) {
        let mut events = 0;
        while let Some(event) = self.foca.poll_event() {
            events += 1;
            assert!(events <= EVENTS_MAX + 1, "too many events");
            if let Err(expected) = self.account.take(&event) {
                panic!("{event:?}: {expected}");
            }
        }
        if let Some(up) = self.account.up() {
            let active = self.foca.members().len();
            assert_eq!(up, active, "events disagree with the member list");
        }
    }

    /// Resets the event checks after a call that makes the node report its join status again.
    pub(crate) fn reset_event_checks(&mut self) {
        self.account.begin_anew();
    }

    /// Asserts the invariants that must hold at all times.
    pub(crate) fn assert_invariants(&mut self) {
        let own = *self.foca.identity();
        assert!(self.foca.all_members().count() <= MEMBERS_MAX);
        assert!(
            self.foca
                .all_members()
                .all(|member| member.id.addr != own.addr)
        );
        let last_seen = (own, self.foca.incarnation());
        assert!(
            last_seen.0 != self.last_seen.0 || last_seen.1 >= self.last_seen.1,
            "incarnation decreased"
        );
        self.last_seen = last_seen;
    }
}

/// Delivers an arbitrary body, usually with a valid header, to a `Wire::Native` node.
pub(crate) fn native_datagram(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let choice = input.byte() & !4;
    let mut subject = Subject::new(Id::first(0), config(choice), PostcardCodec).with_members(1..4);
    let datagram = match choice {
        // The header is arbitrary too.
        0xf0.. => packet::sealed(input.rest()),
        _ => packet::native(&mut input, Id::first(0), |input| input.rest().to_vec()),
    };
    handle(&mut subject, &datagram);
}

/// Delivers arbitrary bytes to a `Wire::Foca2` node that uses either codec.
pub(crate) fn foca2_datagram(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let choice = input.byte();
    let id = Id::first(0);
    let config = config(choice | 4);
    match choice % 2 {
        0 => handle(
            &mut Subject::new(id, config, PostcardCodec).with_members(1..4),
            input.rest(),
        ),
        _ => {
            let codec = BincodeCodec(standard());
            handle(
                &mut Subject::new(id, config, codec).with_members(1..4),
                input.rest(),
            );
        }
    }
}

fn handle<C: Codec<Id>>(subject: &mut Subject<C>, datagram: &[u8]) {
    let now = Instant::ZERO;
    let before = subject.foca.stats();
    let result = subject.foca.handle_datagram(now, datagram);
    let after = subject.foca.stats();
    match result {
        Ok(()) => assert_eq!(after.datagrams_accepted, before.datagrams_accepted + 1),
        Err(reject) => assert_eq!(
            after.datagrams_rejected.of(reject),
            before.datagrams_rejected.of(reject) + 1
        ),
    }
    subject.assert_invariants();
    subject.drain(now);
    subject.drain_events();
    subject.fire_timers(now);
    subject.assert_invariants();
}
