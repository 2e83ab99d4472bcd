//! Selection of the members that a fault affects.

use std::collections::BTreeMap;

use crate::scenario::schema::{Pick, Selection};
use foca_sim_network::random::Dice;

/// Selection state that persists between occurrences, by fault index and field.
#[derive(Default)]
pub(super) struct Choices {
    once: BTreeMap<(usize, Place), Vec<usize>>,
    turns: BTreeMap<(usize, Place), usize>,
}

/// The field of a fault that holds a selection: `members` or `towards`.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Place {
    Members,
    Towards,
}

impl Choices {
    /// Selects from `all_members`, the running members in index order. `nodes` is the initial
    /// cluster size.
    pub(super) fn choose(
        &mut self,
        place: (usize, Place),
        selection: &Selection,
        (all_members, nodes): (&[usize], usize),
        random: &mut Dice,
    ) -> Vec<usize> {
        if let Some(chosen) = self.once.get(&place) {
            return chosen.clone();
        }
        let count = selection
            .count
            .or_else(|| selection.fraction.map(|it| share(it, nodes)));
        let chosen = match (&selection.index, count, selection.pick) {
            (Some(index), ..) => index.clone(),
            (None, None, Pick::Once | Pick::Each) => all_members.to_vec(),
            (None, count, Pick::Next) => self.next(place, count.unwrap_or(1), nodes),
            (None, Some(count), Pick::Once | Pick::Each) => draw(all_members, count, random),
        };
        if selection.pick == Pick::Once {
            self.once.insert(place, chosen.clone());
        }
        chosen
    }

    fn next(&mut self, place: (usize, Place), count: usize, nodes: usize) -> Vec<usize> {
        let turn = self.turns.entry(place).or_default();
        let chosen = (*turn..nodes.min(*turn + count)).collect();
        *turn += count;
        chosen
    }
}

/// Returns `count` random members, sorted by index.
pub(super) fn draw(all_members: &[usize], count: usize, random: &mut Dice) -> Vec<usize> {
    let mut pool = all_members.to_vec();
    let count = count.min(pool.len());
    for n in 0..count {
        let other = n + random.below((pool.len() - n) as u64) as usize;
        pool.swap(n, other);
    }
    pool.truncate(count);
    pool.sort_unstable();
    pool
}

fn share(fraction: f64, nodes: usize) -> usize {
    ((fraction * nodes as f64).round() as usize).max(1)
}
