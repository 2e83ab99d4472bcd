//! A member that restarts with the same identity and ignores gossip about the incarnation that it
//! had before the restart.

use foca_core::{Instant, Member, State};

use super::assert_caught;
use super::wire::{COMPARE, DIFFERENCES, Packet};
use crate::check::{CheckedFoca, Mutation, Rule};

/// A mutation that makes a member refute one suspicion, so that its incarnation is above zero.
struct SuspectedOnce;

/// An injected bug that makes a member ignore Alive updates about itself.
struct IgnoresIncarnation;

const ALIVE: u8 = 0;

impl Mutation for SuspectedOnce {
    fn tamper(&mut self, now: Instant, foca: &mut CheckedFoca) {
        if foca.incarnation() == 0 {
            let suspicion = Member {
                state: State::Suspect,
                ..Member::alive(*foca.identity())
            };
            foca.merge(now, [suspicion]);
        }
    }
}

impl Mutation for IgnoresIncarnation {
    fn receive(&mut self, foca: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let Some(mut packet) = Packet::parse(datagram) else {
            return Some(datagram.to_vec());
        };
        let own = *foca.identity();
        packet
            .members
            .retain(|(state, _, id)| *state != ALIVE || *id != own);
        (!matches!(packet.kind, COMPARE | DIFFERENCES)).then(|| packet.bytes())
    }
}

#[test]
fn ignored_own_incarnation_is_caught() {
    assert_caught(Rule::Views, &|_, processes_before| match processes_before {
        0 => Some(Box::new(SuspectedOnce)),
        _ => Some(Box::new(IgnoresIncarnation)),
    });
}
