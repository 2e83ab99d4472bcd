//! A member that gossips graceful leaves as failures.

use super::assert_caught;
use super::wire::{DOWN, LEFT, rewrite};
use crate::check::{CheckedFoca, Mutation, Rule};

struct LeavesAsDown;

impl Mutation for LeavesAsDown {
    fn send(&mut self, _: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        let sent = rewrite(datagram, |packet| {
            for (state, _, _) in &mut packet.members {
                if *state == LEFT {
                    *state = DOWN;
                }
            }
        });
        vec![(to, sent)]
    }
}

#[test]
fn leave_sent_as_failure_is_caught() {
    assert_caught(Rule::Goodbye, &|_, _| Some(Box::new(LeavesAsDown)));
}
