//! A member that ignores suspicions of itself, and so never refutes them.

use super::assert_caught;
use super::wire::{COMPARE, DIFFERENCES, DOWN, Packet, SUSPECT, TURN_UNDEAD};
use crate::check::{CheckedFoca, Mutation, Rule};

struct NeverRefutes;

impl Mutation for NeverRefutes {
    fn receive(&mut self, foca: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let Some(mut packet) = Packet::parse(datagram) else {
            return Some(datagram.to_vec());
        };
        let own = *foca.identity();
        packet
            .members
            .retain(|(state, _, id)| id.addr != own.addr || !(SUSPECT..=DOWN).contains(state));
        let reveals_suspicion = matches!(packet.kind, TURN_UNDEAD | COMPARE | DIFFERENCES);
        (!reveals_suspicion).then(|| packet.bytes())
    }
}

#[test]
fn missing_refutation_is_caught() {
    assert_caught(Rule::Accusation, &|addr, _| match addr {
        0 => Some(Box::new(NeverRefutes)),
        _ => None,
    });
}
