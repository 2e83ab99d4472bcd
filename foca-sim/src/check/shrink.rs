//! Shrinking: the search for a smaller test plan that reproduces a failure.

use std::collections::{BTreeMap, BTreeSet};

use super::checker::{Rule, Violation};
use super::feature::Feature;
use super::mutation::Mutate;
use super::plan::{NODES_MIN, Plan, Selection};
use super::run::{check_mutated, run};

/// The smallest failing plan that [`shrink`] found.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The overrides that turn the plan generated from the seed into the shrunk plan.
    pub selection: Selection,
    /// The shrunk plan.
    pub plan: Plan,
    /// The violation that the shrunk plan produces.
    pub violation: Violation,
    /// Number of plans tried.
    pub runs: u32,
}

/// Maximum number of candidate plans to run while shrinking a failing plan.
const RUNS_MAX: u32 = 300;

/// Searches for a smaller plan that still violates `rule`.
///
/// Removes faults, features and members, then reduces durations and intensities. Calls `progress`
/// before each run. Returns `None` if the original plan does not violate the rule.
pub fn shrink(
    seed: u64,
    nodes_max: u16,
    selection: &Selection,
    rule: Rule,
    mutate: &Mutate,
    progress: &mut dyn FnMut(u32, &Plan),
) -> Option<Shrunk> {
    let plan_of = |selection: &Selection| Plan::new(seed, nodes_max, selection);
    shrink_with(&plan_of, selection, rule, mutate, progress)
}

/// Like [`shrink`], but for the plans that `plan_of` generates.
pub fn shrink_with(
    plan_of: &dyn Fn(&Selection) -> Plan,
    selection: &Selection,
    rule: Rule,
    mutate: &Mutate,
    progress: &mut dyn FnMut(u32, &Plan),
) -> Option<Shrunk> {
    let (selection, violation, runs) = minimize(selection, plan_of, &mut |runs, plan| {
        progress(runs, plan);
        let outcome = if rule == Rule::Replay {
            check_mutated(plan, mutate)
        } else {
            run(plan, mutate)
        };
        let mut violations = outcome.violations.into_iter();
        violations.find(|violation| violation.rule == rule)
    })?;
    Some(Shrunk {
        plan: plan_of(&selection),
        selection,
        violation,
        runs,
    })
}

/// Shrinks the plan that `selection` describes for as long as `fails` still returns a violation.
/// Returns the selection for the smallest failing plan, its violation and the number of plans that
/// were run.
pub(crate) fn minimize<V>(
    selection: &Selection,
    plan_of: &dyn Fn(&Selection) -> Plan,
    fails: &mut dyn FnMut(u32, &Plan) -> Option<V>,
) -> Option<(Selection, V, u32)> {
    let plan = plan_of(selection);
    let mut search = Search {
        plan_of,
        fails,
        runs: 0,
    };
    let whole = Selection {
        nodes: Some(plan.nodes),
        keep: selection.keep.clone().or_else(|| {
            Some(
                plan.faults
                    .iter()
                    .map(|planned| (planned.index, 1))
                    .collect(),
            )
        }),
        ..selection.clone()
    };
    let violation = search.violation_for(&whole)?;
    let mut best = Best {
        selection: whole,
        violation,
    };
    search.drop_faults(&mut best);
    search.drop_features(&mut best);
    search.drop_nodes(&mut best);
    search.reduce_intensity(&mut best);
    search.drop_faults(&mut best);
    Some((best.selection, best.violation, search.runs))
}

struct Search<'a, V> {
    plan_of: &'a dyn Fn(&Selection) -> Plan,
    fails: &'a mut dyn FnMut(u32, &Plan) -> Option<V>,
    runs: u32,
}

/// The overrides that describe the smallest failing plan found so far, and that plan's violation.
struct Best<V> {
    selection: Selection,
    violation: V,
}

impl<V> Search<'_, V> {
    fn violation_for(&mut self, selection: &Selection) -> Option<V> {
        if self.runs >= RUNS_MAX {
            return None;
        }
        self.runs += 1;
        (self.fails)(self.runs, &(self.plan_of)(selection))
    }

    /// Replaces `best` with `shorter` if `shorter` also produces the violation. Returns whether
    /// `best` was replaced.
    fn try_candidate(&mut self, best: &mut Best<V>, shorter: Selection) -> bool {
        if shorter == best.selection {
            return false;
        }
        let violation = self.violation_for(&shorter);
        let taken = violation.is_some();
        if let Some(violation) = violation {
            *best = Best {
                selection: shorter,
                violation,
            };
        }
        taken
    }

    /// Tries to remove chunks of faults, halving the chunk size down to one.
    fn drop_faults(&mut self, best: &mut Best<V>) {
        let count = best.selection.keep.as_ref().map_or(0, BTreeMap::len);
        let mut part = count.div_ceil(2);
        while part > 0 {
            let mut from = 0;
            while from < best.selection.keep.as_ref().map_or(0, BTreeMap::len) {
                let mut shorter = best.selection.clone();
                let kept = best
                    .selection
                    .keep
                    .iter()
                    .flatten()
                    .enumerate()
                    .filter(|(position, _)| !(from..from + part).contains(position));
                shorter.keep = Some(kept.map(|(_, (index, by))| (*index, *by)).collect());
                if !self.try_candidate(best, shorter) {
                    from += part;
                }
            }
            part /= 2;
        }
    }

    fn drop_features(&mut self, best: &mut Best<V>) {
        let plan = (self.plan_of)(&best.selection);
        let on: BTreeSet<Feature> = plan.features;
        for feature in on {
            let mut shorter = best.selection.clone();
            shorter.without.insert(feature);
            self.try_candidate(best, shorter);
        }
    }

    fn drop_nodes(&mut self, best: &mut Best<V>) {
        let most = best.selection.nodes.unwrap_or(NODES_MIN);
        for nodes in [3, 4, 5, 6, 8, 12, 16, 24]
            .into_iter()
            .filter(|nodes| *nodes < most)
        {
            let nodes = Some(nodes);
            let shorter = Selection {
                nodes,
                ..best.selection.clone()
            };
            if self.try_candidate(best, shorter) {
                return;
            }
        }
    }

    fn reduce_intensity(&mut self, best: &mut Best<V>) {
        let indices: Vec<usize> = best
            .selection
            .keep
            .iter()
            .flatten()
            .map(|(index, _)| *index)
            .collect();
        for index in indices {
            for by in [64, 16, 4, 2] {
                let mut shorter = best.selection.clone();
                if let Some(keep) = &mut shorter.keep {
                    keep.insert(index, by);
                }
                if self.try_candidate(best, shorter) {
                    break;
                }
            }
        }
    }
}
