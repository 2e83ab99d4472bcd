//! Selection of the members that a fault affects.

use std::collections::BTreeMap;

use crate::scenario::schema::{Pick, Selection};
use foca_sim_network::random::Dice;

/// The members that each repeating fault has selected so far.
#[derive(Default)]
pub(super) struct Choices {
    once: BTreeMap<(usize, Field), Vec<usize>>,
    turns: BTreeMap<(usize, Field), usize>,
}

/// The field of a fault that holds a selection: `members` or `towards`.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Field {
    Members,
    Towards,
}

impl Choices {
    /// Selects the members that a fault affects from `all_members`, which lists the running members
    /// in index order. `nodes` is the initial cluster size.
    pub(super) fn choose(
        &mut self,
        field: (usize, Field),
        selection: &Selection,
        (all_members, nodes): (&[usize], usize),
        rng: &mut Dice,
    ) -> Vec<usize> {
        if let Some(chosen) = self.once.get(&field) {
            return chosen.clone();
        }
        let count = selection
            .count
            .or_else(|| selection.fraction.map(|fraction| share(fraction, nodes)));
        let chosen = match (&selection.index, count, selection.pick) {
            (Some(index), ..) => index.clone(),
            (None, None, Pick::Once | Pick::Each) => all_members.to_vec(),
            (None, count, Pick::Next) => self.next(field, count.unwrap_or(1), nodes),
            (None, Some(count), Pick::Once | Pick::Each) => draw(all_members, count, rng),
        };
        if selection.pick == Pick::Once {
            self.once.insert(field, chosen.clone());
        }
        chosen
    }

    fn next(&mut self, field: (usize, Field), count: usize, nodes: usize) -> Vec<usize> {
        let turn = self.turns.entry(field).or_default();
        let chosen = (*turn..nodes.min(*turn + count)).collect();
        *turn += count;
        chosen
    }
}

/// Returns `count` random members, sorted by index.
pub(super) fn draw(all_members: &[usize], count: usize, rng: &mut Dice) -> Vec<usize> {
    let mut pool = all_members.to_vec();
    let count = count.min(pool.len());
    for n in 0..count {
        let other = n + rng.below((pool.len() - n) as u64) as usize;
        pool.swap(n, other);
    }
    pool.truncate(count);
    pool.sort_unstable();
    pool
}

fn share(fraction: f64, nodes: usize) -> usize {
    ((fraction * nodes as f64).round() as usize).max(1)
}
