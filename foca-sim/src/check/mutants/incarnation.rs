//! A member that sends a lower incarnation than it has.

use super::assert_caught;
use super::wire::rewrite;
use crate::check::{CheckedFoca, Mutation, Rule};

#[derive(Default)]
struct LowersIncarnation {
    sent: u32,
}

impl Mutation for LowersIncarnation {
    fn send(&mut self, _: &CheckedFoca, to: u16, datagram: &[u8]) -> Vec<(u16, Vec<u8>)> {
        self.sent += 1;
        let lower = self.sent.is_multiple_of(10);
        let sent = rewrite(datagram, |packet| {
            packet.incarnation -= u32::from(lower && packet.incarnation > 0);
        });
        vec![(to, sent)]
    }
}

#[test]
fn falling_incarnation_is_caught() {
    assert_caught(Rule::Incarnation, &|_, _| {
        Some(Box::new(LowersIncarnation::default()))
    });
}
