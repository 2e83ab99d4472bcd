//! Test adapter for `foca-core`.

use std::net::SocketAddr;

use foca_codec::CheckedEnvelope;
use foca_core::{Codec, Config, Event, Foca, Identity, Instant, Member, Reject, Setup};

use super::broadcast_store::BroadcastStore;
use super::peer::{Implementation, MemberEvent, Peer};

/// Creates a `foca-core` node that has not joined a cluster.
pub fn ours<I, C>(identity: I, config: Config, codec: C, seed: u64) -> Foca<I, C, BroadcastStore>
where
    I: Identity,
    C: Codec<I>,
{
    let setup = Setup {
        identity,
        config,
        codec,
        broadcasts: BroadcastStore::default(),
        envelope: Box::new(CheckedEnvelope::default()),
        seed,
    };
    Foca::new(setup, Instant::ZERO).expect("an identity that fits")
}

impl<I, C> Peer<I> for Foca<I, C, BroadcastStore>
where
    I: Identity<Addr = SocketAddr>,
    C: Codec<I>,
{
    fn implementation(&self) -> Implementation {
        Implementation::Ours
    }

    fn identity(&self) -> I {
        self.identity().clone()
    }

    fn active(&self) -> Vec<I> {
        self.members().map(|member| member.id.clone()).collect()
    }

    fn member(&self, addr: SocketAddr) -> Option<Member<I>> {
        self.member(&addr).cloned()
    }

    fn store(&self) -> &BroadcastStore {
        self.broadcasts()
    }

    fn take_events(&mut self) -> Vec<MemberEvent<I>> {
        std::iter::from_fn(|| self.poll_event())
            .filter_map(to_member_event)
            .collect()
    }

    fn errors(&self) -> Vec<String> {
        let stats = self.stats();
        let mut errors: Vec<String> = Reject::all()
            .iter()
            .copied()
            // Datagrams for an earlier generation or for a node that has left are expected.
            .filter(|reject| !matches!(reject, Reject::NotForMe | Reject::Stopped))
            .filter(|reject| stats.datagrams_rejected.of(*reject) > 0)
            .map(|reject| format!("{reject:?}"))
            .collect();
        if stats.broadcasts_malformed > 0 {
            errors.push("malformed broadcasts".to_owned());
        }
        errors
    }

    fn announce(&mut self, now: Instant, to: SocketAddr) {
        self.announce(now, &to).expect("node is running");
    }

    fn leave(&mut self, now: Instant) {
        self.leave(now);
    }

    fn rejoin(&mut self, now: Instant, identity: I) {
        self.set_identity(now, identity)
            .expect("a later generation");
    }

    fn broadcast(&mut self, now: Instant, item: &[u8]) {
        self.broadcast(now, item).expect("a well-formed item");
    }

    fn set_config(&mut self, now: Instant, config: &Config) {
        self.set_config(now, config.clone())
            .expect("a configuration that fits");
    }
}

fn to_member_event<I>(event: Event<I>) -> Option<MemberEvent<I>> {
    match event {
        Event::MemberUp(id) => Some(MemberEvent::Up(id)),
        Event::MemberDown(id) | Event::MemberLeft(id) => Some(MemberEvent::Down(id)),
        Event::Renamed { from, to } => Some(MemberEvent::Renamed { from, to }),
        Event::Renewed(id) => Some(MemberEvent::Renewed(id)),
        Event::Defunct => Some(MemberEvent::Defunct),
        Event::Lost(count) => panic!("{count} events were lost"),
        Event::MemberSuspect(_)
        | Event::MemberRefuted(_)
        | Event::Conflict(_)
        | Event::Joined
        | Event::Alone
        | Event::Left
        | _ => None,
    }
}
