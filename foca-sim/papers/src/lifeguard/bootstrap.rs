//! Estimates how far a ratio that was published once may be from the true one.
//!
//! False positives at healthy agents come in bursts, because many agents believe one declaration: a few runs in a
//! thousand have most of them. The published counts come from a single experiment. Another one of the same extent is
//! simulated by drawing runs from ours, cell by cell. The error of our own runs is not included.

use super::interval::FalseDowns;
use crate::sample::Sample;
use foca_sim_network::random::Dice;

/// Published runs of a cell.
pub(super) const PUBLISHED_REPEATS: usize = 10;

/// Number of simulated experiments.
const EXPERIMENTS: usize = 2_000;

/// False positives at healthy agents in percent of those of `base`, once for each experiment. Both have `repeats` runs
/// of each cell, one after the other.
pub(super) fn at_healthy_percent(runs: &[FalseDowns], base: &[FalseDowns], repeats: u64) -> Sample {
    let [runs, base] = [runs, base].map(|runs| Cells::new(runs, repeats));
    let mut dice = Dice::new(0);
    let experiments = (0..EXPERIMENTS).map(|_| {
        let [count, of] = [&runs, &base].map(|cells| cells.experiment(&mut dice));
        100.0 * count as f64 / of as f64
    });
    // 0 of 0 has no ratio.
    experiments.filter(|percent| !percent.is_nan()).collect()
}

/// The counts of the runs of each cell, without cells that have none.
struct Cells(Vec<Vec<u64>>);

impl Cells {
    fn new(runs: &[FalseDowns], repeats: u64) -> Self {
        let of_cell = |runs: &[FalseDowns]| runs.iter().map(|run| run.at_healthy).collect();
        let cells = runs.chunks(repeats.max(1) as usize).map(of_cell);
        let gave_some = |cell: &Vec<u64>| cell.iter().any(|count| *count > 0);
        Self(cells.filter(gave_some).collect())
    }

    /// The sum over an experiment whose runs are drawn from ours.
    fn experiment(&self, dice: &mut Dice) -> u64 {
        let mut sum = 0;
        for cell in &self.0 {
            for _ in 0..PUBLISHED_REPEATS {
                sum += cell[dice.below(cell.len() as u64) as usize];
            }
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(at_healthy: &[u64]) -> Vec<FalseDowns> {
        let run = |count: &u64| FalseDowns {
            at_healthy: *count,
            ..FalseDowns::default()
        };
        at_healthy.iter().map(run).collect()
    }

    #[test]
    fn equal_runs_have_no_spread() {
        let percent = at_healthy_percent(&runs(&[2; 8]), &runs(&[5; 8]), 4);
        assert_eq!((percent.least(), percent.most()), (40.0, 40.0));
    }

    #[test]
    fn one_burst_has_a_wide_spread() {
        let often = at_healthy_percent(&runs(&[20; 8]), &runs(&[40; 8]), 4);
        let bursts = [80, 0, 0, 0, 80, 0, 0, 0];
        let seldom = at_healthy_percent(&runs(&bursts), &runs(&[40; 8]), 4);
        assert_eq!(often.median(), 50.0);
        assert_eq!(seldom.median(), 50.0);
        assert!(seldom.percentile(2.5) < 30.0 && seldom.percentile(97.5) > 70.0);
    }

    #[test]
    fn runs_are_drawn_within_their_cell() {
        // Drawn across cells, one would sometimes be more frequent than the other.
        let percent = at_healthy_percent(&runs(&[0, 0, 30, 30]), &runs(&[10; 4]), 2);
        assert_eq!((percent.least(), percent.most()), (150.0, 150.0));
    }

    #[test]
    fn empty_runs_have_no_ratio() {
        assert_eq!(at_healthy_percent(&runs(&[0]), &runs(&[0]), 1).len(), 0);
        let some = at_healthy_percent(&runs(&[1]), &runs(&[0]), 1);
        assert_eq!(some.least(), f64::INFINITY);
    }
}
