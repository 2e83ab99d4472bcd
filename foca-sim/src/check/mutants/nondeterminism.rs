//! Members whose behaviour does not depend on the seed alone.

use std::sync::atomic::{AtomicU32, Ordering};

use super::assert_caught;
use crate::check::{CheckedFoca, Mutation, Rule};

/// Global state that carries over from one run to the next.
static COUNT: AtomicU32 = AtomicU32::new(0);

struct UsesGlobal;

impl Mutation for UsesGlobal {
    fn receive(&mut self, _: &CheckedFoca, datagram: &[u8]) -> Option<Vec<u8>> {
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        (!count.is_multiple_of(101)).then(|| datagram.to_vec())
    }
}

#[test]
fn nondeterministic_run_is_caught() {
    assert_caught(Rule::Replay, &|_, _| Some(Box::new(UsesGlobal)));
}
