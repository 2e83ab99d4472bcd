//! Bootstrap estimate of the sampling error in a published ratio of false positives.
//!
//! False positives at healthy agents come in bursts, because many agents accept a single Down
//! declaration: a few runs in a thousand account for most of them. The published counts come from
//! one experiment. To see how much they could vary, we simulate more experiments of the same size
//! by resampling our runs within each cell (combination of parameters). The sampling error of our
//! own runs is not included.

use super::interval::FalsePositives;
use crate::sample::Sample;
use foca_sim_network::random::Dice;

/// Number of runs per combination of parameters in the Lifeguard paper.
pub(super) const PUBLISHED_REPEATS: usize = 10;

/// Number of bootstrap resamples.
const RESAMPLES: usize = 2_000;

/// Returns the bootstrap distribution of false positives at healthy agents in `runs`, as a
/// percentage of those in `base`. Both slices must hold `repeats` consecutive runs for each
/// combination of parameters.
pub(super) fn at_healthy_percent(
    runs: &[FalsePositives],
    base: &[FalsePositives],
    repeats: u64,
) -> Sample {
    let [runs, base] = [runs, base].map(|runs| Cells::new(runs, repeats));
    let mut dice = Dice::new(0);
    let experiments = (0..RESAMPLES).map(|_| {
        let [count, base_count] = [&runs, &base].map(|cells| cells.resample(&mut dice));
        100.0 * count as f64 / base_count as f64
    });
    // 0/0 is undefined.
    experiments.filter(|percent| !percent.is_nan()).collect()
}

/// The false positive counts of each run, grouped by combination of parameters. Groups in which all
/// counts are zero are omitted.
struct Cells(Vec<Vec<u64>>);

impl Cells {
    fn new(runs: &[FalsePositives], repeats: u64) -> Self {
        let of_cell = |runs: &[FalsePositives]| runs.iter().map(|run| run.at_healthy).collect();
        let cells = runs.chunks(repeats.max(1) as usize).map(of_cell);
        let has_nonzero = |cell: &Vec<u64>| cell.iter().any(|count| *count > 0);
        Self(cells.filter(has_nonzero).collect())
    }

    /// Draws a random experiment of the same size as the paper's from our runs, and returns its
    /// total number of false positives.
    fn resample(&self, dice: &mut Dice) -> u64 {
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

    fn runs(at_healthy: &[u64]) -> Vec<FalsePositives> {
        let run = |count: &u64| FalsePositives {
            at_healthy: *count,
            ..FalsePositives::default()
        };
        at_healthy.iter().map(run).collect()
    }

    #[test]
    fn equal_runs_have_no_spread() {
        let percent = at_healthy_percent(&runs(&[2; 8]), &runs(&[5; 8]), 4);
        assert_eq!((percent.min(), percent.max()), (40.0, 40.0));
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
        // Resampling across cells would make the ratio vary.
        let percent = at_healthy_percent(&runs(&[0, 0, 30, 30]), &runs(&[10; 4]), 2);
        assert_eq!((percent.min(), percent.max()), (150.0, 150.0));
    }

    #[test]
    fn empty_runs_have_no_ratio() {
        assert_eq!(at_healthy_percent(&runs(&[0]), &runs(&[0]), 1).len(), 0);
        let some = at_healthy_percent(&runs(&[1]), &runs(&[0]), 1);
        assert_eq!(some.min(), f64::INFINITY);
    }
}
