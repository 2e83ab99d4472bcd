//! Interleaved timing of several implementations, so that noise affects all of them equally.

use std::time::Duration;

use crate::workload::{Workload, time};

/// Minimum duration of a timed batch of runs. It is a compromise: a short batch is less likely to
/// be interrupted, but a long one better amortises refilling the CPU caches after another
/// implementation has run.
const BATCH_MIN: Duration = Duration::from_millis(1);

/// Run time from which a workload counts as long. For a long workload, the warm-up run also counts
/// as a timing sample.
const RUN_LONG: Duration = Duration::from_secs(1);

/// Minimum and maximum number of batches per implementation.
const BATCHES_MIN: usize = 3;
const BATCHES_MAX: usize = 201;

/// Times the workloads in alternating batches, spending about `budget` on each workload. Returns
/// each workload's median seconds per run.
pub(super) fn time_interleaved(workloads: &mut [Box<dyn Workload>], budget: Duration) -> Vec<f64> {
    let mut contenders: Vec<Contender<'_>> = workloads
        .iter_mut()
        .map(|workload| Contender::new(workload.as_mut()))
        .collect();
    while contenders
        .iter()
        .any(|contender| contender.wants_more(budget))
    {
        let wanting = contenders
            .iter_mut()
            .filter(|contender| contender.wants_more(budget));
        wanting.for_each(Contender::batch);
    }
    contenders
        .into_iter()
        .map(|contender| {
            contender.workload.verify();
            median(contender.samples)
        })
        .collect()
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}

struct Contender<'a> {
    workload: &'a mut dyn Workload,
    runs: u64,
    samples: Vec<f64>,
    spent: Duration,
}

impl<'a> Contender<'a> {
    /// Warms up the workload and calibrates the number of runs per batch.
    fn new(workload: &'a mut dyn Workload) -> Self {
        let mut runs = 1;
        let mut elapsed = time(workload, runs);
        while elapsed < BATCH_MIN {
            runs *= 2;
            elapsed = time(workload, runs);
        }
        let samples = if elapsed >= RUN_LONG {
            vec![elapsed.as_secs_f64() / runs as f64]
        } else {
            Vec::new()
        };
        Self {
            workload,
            runs,
            samples,
            spent: Duration::ZERO,
        }
    }

    fn wants_more(&self, budget: Duration) -> bool {
        let batches = self.samples.len();
        batches < BATCHES_MIN || (batches < BATCHES_MAX && self.spent < budget)
    }

    fn batch(&mut self) {
        let elapsed = time(self.workload, self.runs);
        self.spent += elapsed;
        self.samples.push(elapsed.as_secs_f64() / self.runs as f64);
    }
}
