//! A member that reports dead members as active.

use foca_core::{Instant, Member, State};

use super::assert_caught;
use crate::check::{CheckedFoca, Mutation, Rule};

/// An injected bug that marks dead members as alive, at their next incarnation, every 20 seconds.
#[derive(Default)]
struct ResurrectsMembers {
    last: Instant,
}

impl Mutation for ResurrectsMembers {
    fn tamper(&mut self, now: Instant, foca: &mut CheckedFoca) {
        if now.duration_since(self.last).as_secs() < 20 {
            return;
        }
        self.last = now;
        let dead = foca
            .all_members()
            .filter(|member| member.state == State::Down);
        let revived: Vec<_> = dead
            .map(|member| Member {
                state: State::Alive,
                incarnation: member.incarnation + 1,
                ..*member
            })
            .collect();
        foca.merge(now, revived);
    }
}

#[test]
fn resurrection_of_dead_members_is_caught() {
    assert_caught(Rule::Resurrection, &|addr, _| match addr {
        0 => Some(Box::new(ResurrectsMembers::default())),
        _ => None,
    });
}
