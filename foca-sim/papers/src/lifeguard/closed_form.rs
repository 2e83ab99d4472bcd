//! An analytical model of the time it takes to detect a slow agent.
//!
//! The model assumes a fixed suspicion timeout. Each healthy agent probes the slow agent at a
//! uniformly distributed time within one pass over its member list. The first prober suspects the
//! slow agent at the end of the probe period and declares it down after the suspicion timeout. If
//! the slow agent's I/O is unblocked earlier, the declaration happens only if its refutation has
//! not yet reached the prober. Refutations spread along the logistic curve of section 4.1 of the
//! SWIM paper.

/// Parameters of the analytical detection time model.
pub(super) struct Model<'a> {
    /// Total number of agents, including slow agents.
    pub(super) agents: usize,
    /// The numbers of concurrently slow agents to model. The results for all of these numbers are
    /// pooled, and each slow agent contributes one sample.
    pub(super) concurrent: &'a [usize],
    /// The durations of blocked I/O to model, in seconds. The results for all of these durations
    /// are pooled.
    pub(super) anomalies: &'a [f64],
    /// Time from the first unacknowledged `Ping` to the Down declaration, in seconds.
    pub(super) detection_seconds: f64,
    /// Gossip interval in seconds.
    pub(super) gossip_period: f64,
    /// Gossip fanout: the number of peers per round.
    pub(super) gossip_members: usize,
}

impl Model<'_> {
    /// Returns the given percentile of the detection time in seconds, among the agents that are
    /// detected at all.
    pub(super) fn percentile(&self, percent: f64) -> f64 {
        let longest = self.anomalies.iter().copied().fold(0.0, f64::max) + REFUTATION_SECONDS;
        let wanted = self.reported(longest) * percent / 100.0;
        let mut below = 0.0;
        let mut above = longest;
        for _ in 0..STEPS {
            let middle = f64::midpoint(below, above);
            if self.reported(middle) < wanted {
                below = middle;
            } else {
                above = middle;
            }
        }
        above
    }

    /// Returns the expected number of slow agents that are declared down within `seconds`, summed
    /// over one run for each combination of parameters.
    fn reported(&self, seconds: f64) -> f64 {
        let expected = |concurrent: usize, anomaly: f64| {
            let due = |seconds| self.due(concurrent, seconds);
            let late = (seconds - anomaly).clamp(0.0, REFUTATION_SECONDS);
            let slices = (late / SLICE).ceil() as u32;
            let late: f64 = (0..slices)
                .map(|slice| {
                    let start = f64::from(slice) * SLICE;
                    let end = (start + SLICE).min(late);
                    let due = due(anomaly + end) - due(anomaly + start);
                    due * (1.0 - self.refuted(f64::midpoint(start, end)))
                })
                .sum();
            concurrent as f64 * (due(seconds.min(anomaly)) + late)
        };
        let all = self.concurrent.iter();
        all.flat_map(|concurrent| {
            self.anomalies
                .iter()
                .map(move |anomaly| expected(*concurrent, *anomaly))
        })
        .sum()
    }

    /// Returns the probability that the first suspicion of a slow agent times out within `seconds`.
    fn due(&self, concurrent: usize, seconds: f64) -> f64 {
        let round = (self.agents - 1) as f64;
        let waited = (seconds - self.detection_seconds).clamp(0.0, round);
        let healthy = (self.agents - concurrent) as f64;
        1.0 - (1.0 - waited / round).powf(healthy)
    }

    /// Returns the probability that a peer has received a slow agent's refutation `seconds` after
    /// that agent's I/O is unblocked. The first gossip round starts after half a gossip interval on
    /// average.
    fn refuted(&self, seconds: f64) -> f64 {
        let periods = seconds / self.gossip_period - 0.5;
        let others = (self.agents - 1) as f64;
        let decay = (-periods * self.gossip_members as f64).exp();
        let know = self.agents as f64 / (1.0 + others * decay);
        ((know - 1.0) / others).max(0.0)
    }
}

/// Number of bisection steps, enough for the full precision of an `f64`.
const STEPS: u32 = 64;

/// Time in seconds, from the unblocking of a slow agent's I/O, by which all agents are assumed to
/// have received its refutation.
const REFUTATION_SECONDS: f64 = 3.0;

/// Step size of the numerical integration, in seconds.
const SLICE: f64 = 0.01;

#[cfg(test)]
mod tests {
    use super::*;

    fn model(
        agents: usize,
        concurrent: &'static [usize],
        anomalies: &'static [f64],
    ) -> Model<'static> {
        Model {
            agents,
            concurrent,
            anomalies,
            detection_seconds: 5.0,
            gossip_period: 0.2,
            gossip_members: 3,
        }
    }

    #[test]
    fn one_prober_takes_half_a_round() {
        let model = model(3, &[2], &[100.0]);
        assert!((model.percentile(50.0) - 6.0).abs() < 1e-9);
        assert!((model.percentile(100.0) - 7.0).abs() < 1e-9);
    }

    #[test]
    fn refuted_suspicion_does_not_count() {
        // At 1,000 gossip rounds per second the refutation spreads instantly.
        let model = Model {
            gossip_period: 0.001,
            ..model(3, &[2], &[6.0])
        };
        assert!((model.percentile(50.0) - 5.5).abs() < 0.01);
        assert!((model.percentile(100.0) - 6.0).abs() < 0.01);
    }

    #[test]
    fn suspicions_end_until_the_refutation_spreads() {
        let model = model(128, &[1], &[6.0]);
        let [early, half, late] =
            [0.0, 0.1 + f64::ln(127.0) / 15.0, 2.0].map(|seconds| model.refuted(seconds));
        assert!(early < 0.001 && late > 0.999, "{early} {late}");
        assert!((half - 0.5).abs() < 0.01, "{half}");
        assert!((6.2..7.0).contains(&model.percentile(100.0 - 1e-3)));
    }
}
