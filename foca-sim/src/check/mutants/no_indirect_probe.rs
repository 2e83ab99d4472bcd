//! Members that declare a peer down after one missed ack, without indirect probes.

use foca_core::{Instant, Member, State};

use super::assert_caught_with_control;
use super::wire::{ACK, PING_REQ, Packet};
use crate::check::{CheckedFoca, Id, Mutation, Rule};

/// One in this many acks is dropped.
const MISSES_ONE_IN: u32 = 10;

/// The control mutation: the member drops some acks, and correctly falls back to indirect probes.
#[derive(Default)]
struct DropsAcks {
    answers: u32,
}

/// An injected bug: the member drops some acks, and then declares the probed peer down instead of
/// probing it indirectly.
#[derive(Default)]
struct DeclaresAtOnce {
    receiver: DropsAcks,
    targets: Vec<Id>,
}

impl Mutation for DropsAcks {
    fn receive(&mut self, _: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let answers = Packet::parse(datagram).is_some_and(|packet| packet.kind == ACK);
        self.answers += u32::from(answers);
        let missed = answers && self.answers.is_multiple_of(MISSES_ONE_IN);
        (!missed).then(|| datagram.to_vec())
    }
}

impl Mutation for DeclaresAtOnce {
    fn tamper(&mut self, now: Instant, foca: &mut CheckedFoca) {
        let targets = std::mem::take(&mut self.targets);
        let known = targets.iter().filter_map(|id| foca.member(&id.addr));
        let declarations: Vec<_> = known
            .map(|member| Member {
                state: State::Down,
                ..*member
            })
            .collect();
        foca.merge(now, declarations);
    }

    fn receive(&mut self, foca: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        self.receiver.receive(foca, datagram)
    }

    fn send(&mut self, _: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        match Packet::parse(datagram) {
            Some(packet) if packet.kind == PING_REQ => {
                self.targets.extend(packet.third);
                vec![]
            }
            _ => vec![(to, datagram.to_vec())],
        }
    }
}

#[test]
fn down_without_indirect_probe_is_caught() {
    assert_caught_with_control(
        Rule::Accusation,
        &|_, _| Some(Box::new(DeclaresAtOnce::default())),
        &|_, _| Some(Box::new(DropsAcks::default())),
    );
}
