//! Summary statistics over several runs.

use serde::Serialize;

use super::measure::Detection;
use super::run::Outcome;

/// Summary statistics of one metric over several runs. Infinity and NaN serialize as `null` in
/// JSON.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Figure {
    /// The name of the metric.
    pub name: &'static str,
    /// Number of observed values, excluding `missing` ones.
    pub count: usize,
    /// Number of events that never happened, such as crashes that no member noticed.
    pub missing: usize,
    /// Whether the metric is a latency, which is summarized by its median instead of its mean.
    pub is_time: bool,
    /// Mean of the observed values, or NaN if there are none.
    pub mean: f64,
    /// The median. Missing values count as infinite.
    pub median: f64,
    /// The 99th percentile, by nearest rank. Missing values count as infinite.
    pub p99: f64,
    /// The maximum, which is infinite if any value is missing.
    pub max: f64,
}

impl Figure {
    /// Summarizes `values`, in which `None` stands for an event that never happened.
    #[must_use]
    pub fn of(name: &'static str, values: impl IntoIterator<Item = Option<f64>>) -> Self {
        let all: Vec<Option<f64>> = values.into_iter().collect();
        let present = || all.iter().flatten().copied();
        let count = present().count();
        // An event that never happened is later than all others.
        let late = |value: &Option<f64>| value.unwrap_or(f64::INFINITY);
        let mut sorted: Vec<f64> = all.iter().map(late).collect();
        sorted.sort_unstable_by(f64::total_cmp);
        Self {
            name,
            is_time: [
                FIRST_DOWN,
                ALL_INFORMED,
                GOODBYE_HEARD,
                ALL_LISTED,
                VIEWS_RIGHT,
            ]
            .contains(&name),
            count,
            missing: all.len() - count,
            mean: match count {
                0 => f64::NAN,
                count => present().sum::<f64>() / count as f64,
            },
            median: percentile(&sorted, 50.0),
            p99: percentile(&sorted, 99.0),
            max: percentile(&sorted, 100.0),
        }
    }

    /// Returns the median for latencies and the mean for other metrics.
    #[must_use]
    pub const fn typical(&self) -> f64 {
        if self.is_time { self.median } else { self.mean }
    }
}

/// Returns a nearest-rank percentile, or NaN if there are no values. For an even number of values,
/// the median is the mean of the two middle values.
fn percentile(sorted: &[f64], percent: f64) -> f64 {
    let rank = percent / 100.0 * sorted.len() as f64;
    let at = |rank: f64| {
        sorted
            .get((rank as usize).saturating_sub(1))
            .copied()
            .unwrap_or(f64::NAN)
    };
    if percent == 50.0 && sorted.len().is_multiple_of(2) && !sorted.is_empty() {
        (at(rank) + at(rank + 1.0)) / 2.0
    } else {
        at(rank.ceil().max(1.0))
    }
}

/// Summarizes every applicable metric over the runs of one scenario, in a fixed order.
#[must_use]
pub fn summarise(outcomes: &[Outcome]) -> Vec<Figure> {
    let crashes = || detections(outcomes, false);
    let leaves = || detections(outcomes, true);
    let mut figures = Vec::new();

    if crashes().next().is_some() {
        figures.push(Figure::of(
            FIRST_DOWN,
            crashes().map(|crash| crash.first_seconds),
        ));
        figures.push(Figure::of(
            ALL_INFORMED,
            crashes().map(|crash| crash.all_seconds),
        ));
    }
    if leaves().next().is_some() {
        figures.push(Figure::of(
            GOODBYE_HEARD,
            leaves().map(|leave| leave.all_seconds),
        ));
    }

    let per_run = METRICS
        .iter()
        .map(|(name, value)| Figure::of(name, outcomes.iter().map(|outcome| Some(value(outcome)))));
    figures.push(Figure::of(
        ALL_LISTED,
        outcomes.iter().map(|run| run.listed_seconds),
    ));
    figures.push(Figure::of(
        VIEWS_RIGHT,
        outcomes.iter().map(|run| run.heal_seconds),
    ));
    figures.extend(per_run);
    figures
}

/// Iterates over the crashes or graceful leaves that peers could detect and after which the member
/// did not restart.
fn detections(outcomes: &[Outcome], graceful: bool) -> impl Iterator<Item = &Detection> {
    let all = outcomes.iter().flat_map(|outcome| &outcome.detections);
    all.filter(move |detection| {
        detection.graceful == graceful && !detection.returned && !detection.unseen
    })
}

/// Metric name: seconds from a crash to the first `Down` event.
pub const FIRST_DOWN: &str = "first Down after a crash, s";
/// Metric name: seconds from a crash until no peer lists the crashed member.
pub const ALL_INFORMED: &str = "all informed of a crash, s";
/// Metric name: seconds from a graceful leave until no peer lists the departed member.
#[doc(alias = "graceful leave")]
pub const GOODBYE_HEARD: &str = "all informed of a leave, s";
/// Metric name: seconds from the last fault until views converge, ignoring generations.
pub const ALL_LISTED: &str = "all listed after the last fault, s";
/// Metric name: seconds from the last fault until views converge, including generations.
pub const VIEWS_RIGHT: &str = "generations converged after the last fault, s";

type Metric = (&'static str, fn(&Outcome) -> f64);

const METRICS: [Metric; 18] = [
    ("false Down: events", |run| run.tallies.downs_false as f64),
    ("false Down: events at healthy members", |run| {
        run.tallies.downs_false_at_healthy as f64
    }),
    ("false Down: declarations", |run| {
        run.tallies.declarations_false as f64
    }),
    ("false Down: declarations by healthy members", |run| {
        run.tallies.declarations_false_by_healthy as f64
    }),
    ("any false Down in effect, s", |run| {
        run.tallies.wrongly_down_seconds
    }),
    ("Down of paused members: events", |run| {
        run.tallies.downs_of_paused as f64
    }),
    ("Down of paused members: declarations", |run| {
        run.tallies.declarations_of_paused as f64
    }),
    ("Down of unreachable members: events", |run| {
        run.tallies.downs_of_unreachable as f64
    }),
    ("Down of old generations: events", |run| {
        run.tallies.downs_of_earlier_lives as f64
    }),
    ("Down of members that left: events", |run| {
        run.tallies.downs_of_departed as f64
    }),
    ("leaves of old generations: events", |run| {
        run.tallies.goodbyes_heard_late as f64
    }),
    ("suspicions of running members: events", |run| {
        run.tallies.suspicions_of_running as f64
    }),
    ("identity changes", |run| {
        run.tallies.identity_changes as f64
    }),
    ("healthy members that changed identity", |run| {
        run.tallies.healthy_members_renewed as f64
    }),
    ("members unable to rejoin", |run| run.tallies.defunct as f64),
    ("views diverged at the end, runs", |run| {
        f64::from(u8::from(!run.complete_at_end))
    }),
    ("messages per node and second", |run| {
        run.messages_per_node_second
    }),
    ("bytes per node and second", |run| run.bytes_per_node_second),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_the_nearest_rank() {
        let figure = |n: u32| Figure::of("", (1..=n).map(|value| Some(f64::from(value))));
        assert_eq!(
            (figure(200).median, figure(200).p99, figure(200).max),
            (100.5, 198.0, 200.0)
        );
        assert_eq!(
            (figure(3).median, figure(3).p99, figure(3).mean),
            (2.0, 3.0, 2.0)
        );
        assert_eq!((figure(1).median, figure(1).p99), (1.0, 1.0));
        assert!(figure(0).median.is_nan() && figure(0).max.is_nan());
        let some = Figure::of("", [None, Some(5.0), None]);
        assert_eq!((some.count, some.missing, some.mean), (1, 2, 5.0));
        assert_eq!((some.median, some.max), (f64::INFINITY, f64::INFINITY));
        let most = Figure::of("", [Some(3.0), None, Some(5.0)]);
        assert_eq!((most.median, most.p99), (5.0, f64::INFINITY));
    }
}
