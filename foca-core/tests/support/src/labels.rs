//! A `HashMap` for identities, whose order differs between instances and follows a seed.

use std::cell::Cell;
use std::collections::HashMap;
use std::hash::{BuildHasher, DefaultHasher, Hasher as _};

use crate::salted;

pub type Labels = HashMap<u8, u8, SeededState>;

thread_local! {
    static NEXT_KEY: Cell<u64> = const { Cell::new(0) };
}

/// Like `RandomState`, this gives each new or decoded map its own key.
#[derive(Clone)]
pub struct SeededState(u64);

impl Default for SeededState {
    fn default() -> Self {
        Self(NEXT_KEY.replace(NEXT_KEY.get().wrapping_add(1)))
    }
}

impl BuildHasher for SeededState {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        hasher
    }
}

/// Determines the order of all maps that this thread creates from now on.
pub fn seed_labels(seed: u64) {
    NEXT_KEY.set(salted(seed).rotate_left(32));
}

pub fn labels(len: u8) -> Labels {
    (0..len).map(|n| (n, n)).collect()
}
