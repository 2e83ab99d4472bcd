//! A member that exceeds `members_max`.

use foca_core::{Instant, Member, State};

use super::assert_caught;
use crate::check::{CheckedFoca, Id, Mutation, Rule};

/// An injected bug that makes a member raise its own `members_max` and fill its member table with
/// tombstones.
struct KeepsMembers;

/// Addresses that no other member uses.
const NEVER_SEEN: std::ops::Range<u16> = 61_000..61_200;

impl Mutation for KeepsMembers {
    fn tamper(&mut self, now: Instant, foca: &mut CheckedFoca) {
        let raised = foca
            .config()
            .with(|settings| settings.members_max = 100_000);
        let _ = raised.map(|config| foca.set_config(now, config));
        let gone = NEVER_SEEN.map(|addr| Member {
            id: Id::first(addr),
            incarnation: 0,
            state: State::Down,
        });
        foca.merge(now, gone);
    }
}

#[test]
fn excess_members_are_caught() {
    assert_caught(Rule::Bounds, &|addr, _| match addr {
        0 => Some(Box::new(KeepsMembers)),
        _ => None,
    });
}
