//! A broadcast handler that records all broadcasts.

use std::cmp::Ordering;

use foca_core::{Broadcasts, Verdict};

/// A broadcast handler that records each distinct broadcast and gossips it once.
#[derive(Clone, Debug, Default)]
pub struct Heard(Vec<Vec<u8>>);

impl Heard {
    /// Returns whether `item` was sent or received.
    #[must_use]
    pub fn has(&self, item: &[u8]) -> bool {
        self.0.iter().any(|heard| heard == item)
    }
}

impl<I> Broadcasts<I> for Heard {
    type Key = Apart;

    fn receive(&mut self, item: &[u8], _: Option<&I>) -> Verdict<Apart> {
        if self.has(item) {
            return Verdict::Known;
        }
        self.0.push(item.to_vec());
        Verdict::Spread(Apart)
    }
}

/// A broadcast key that never compares equal, so that no broadcast supersedes another.
#[derive(Clone, Copy, Debug)]
pub struct Apart;

impl PartialEq for Apart {
    fn eq(&self, _: &Self) -> bool {
        false
    }
}

impl PartialOrd for Apart {
    fn partial_cmp(&self, _: &Self) -> Option<Ordering> {
        None
    }
}
