//! Members that declare a peer down after one missed ack, without indirect probes.

use foca_core::{Instant, Member, State};

use super::assert_caught_unlike;
use super::wire::{ACK, PING_REQ, Packet};
use crate::check::{CheckedFoca, Id, Mutation, Rule};

/// One in this many acks is dropped.
const MISSES_ONE_IN: u32 = 10;

/// Drops some acks and correctly falls back to indirect probes.
#[derive(Default)]
struct MissesAnswers {
    answers: u32,
}

/// Drops some acks and declares the target down instead of probing indirectly.
#[derive(Default)]
struct DeclaresAtOnce {
    hears: MissesAnswers,
    condemned: Vec<Id>,
}

impl Mutation for MissesAnswers {
    fn receive(&mut self, _: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let answers = Packet::parse(datagram).is_some_and(|packet| packet.kind == ACK);
        self.answers += u32::from(answers);
        let missed = answers && self.answers.is_multiple_of(MISSES_ONE_IN);
        (!missed).then(|| datagram.to_vec())
    }
}

impl Mutation for DeclaresAtOnce {
    fn tamper(&mut self, now: Instant, foca: &mut CheckedFoca) {
        let condemned = std::mem::take(&mut self.condemned);
        let known = condemned.iter().filter_map(|id| foca.member(&id.addr));
        let declarations: Vec<_> = known
            .map(|member| Member {
                state: State::Down,
                ..*member
            })
            .collect();
        foca.merge(now, declarations);
    }

    fn receive(&mut self, foca: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        self.hears.receive(foca, datagram)
    }

    fn send(&mut self, _: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        match Packet::parse(datagram) {
            Some(packet) if packet.kind == PING_REQ => {
                self.condemned.extend(packet.third);
                vec![]
            }
            _ => vec![(to, datagram.to_vec())],
        }
    }
}

#[test]
fn down_without_indirect_probe_is_caught() {
    assert_caught_unlike(
        Rule::Accusation,
        &|_, _| Some(Box::new(DeclaresAtOnce::default())),
        &|_, _| Some(Box::new(MissesAnswers::default())),
    );
}
