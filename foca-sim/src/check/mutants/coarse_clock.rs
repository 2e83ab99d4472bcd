//! A member whose clock is truncated to whole seconds.

use foca_core::Instant;

use super::assert_caught;
use crate::check::{Mutation, Rule};

struct WholeSeconds;

impl Mutation for WholeSeconds {
    fn clock(&self, now: Instant) -> Instant {
        Instant::from_micros(now.as_micros() / 1_000_000 * 1_000_000)
    }
}

#[test]
fn unreachable_deadline_is_caught() {
    assert_caught(Rule::Panic, &|_, _| Some(Box::new(WholeSeconds)));
}
