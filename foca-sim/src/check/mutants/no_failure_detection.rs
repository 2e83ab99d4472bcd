//! A member that never detects a crash.

use foca_core::Instant;

use super::assert_caught;
use super::wire::{COMPARE, DIFFERENCES, LEFT, Packet, SUSPECT};
use crate::check::{CheckedFoca, Mutation, Rule};

/// An injected bug that freezes a member's clock after it has joined, so that no probe times out.
/// The member also ignores all updates except Alive.
struct NeverDetects;

const FROZEN_AT: Instant = Instant::from_micros(20_000_000);

impl Mutation for NeverDetects {
    fn clock(&self, now: Instant) -> Instant {
        now.min(FROZEN_AT)
    }

    fn deadline(&self, deadline: Instant) -> Option<Instant> {
        (deadline < FROZEN_AT).then_some(deadline)
    }

    fn receive(&mut self, _: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let Some(mut packet) = Packet::parse(datagram) else {
            return Some(datagram.to_vec());
        };
        packet
            .members
            .retain(|(state, _, _)| !(SUSPECT..=LEFT).contains(state));
        let is_anti_entropy = matches!(packet.kind, COMPARE | DIFFERENCES);
        (!is_anti_entropy).then(|| packet.bytes())
    }
}

#[test]
fn missing_failure_detection_is_caught() {
    assert_caught(Rule::Views, &|addr, _| match addr {
        1 => Some(Box::new(NeverDetects)),
        _ => None,
    });
}
