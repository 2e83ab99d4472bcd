//! The experiments of `foca-sim goals`: built-in scenarios with overrides and performance targets.

use super::figures::{
    bytes, changes, converged, declarations, downs, first, informed, knows_all, late, listed,
    longest, mean, median, nearly_converged, never_declared, p99, wrongly_down,
};
use crate::command::batch::Runs;

pub(super) struct Experiment {
    pub(super) name: &'static str,
    /// Name of the built-in scenario to which `changes` are applied.
    pub(super) scenario: &'static str,
    pub(super) changes: &'static [&'static str],
    /// Default number of runs, chosen to make the measured statistics meaningful.
    pub(super) runs: u64,
    pub(super) targets: &'static [Target],
}

pub(super) struct Target {
    pub(super) figure: &'static str,
    /// Upper limit that the measured value must meet, or `None` if the value is only reported.
    pub(super) goal: Option<f64>,
    pub(super) measure: fn(&Runs) -> Option<f64>,
}

const fn row(figure: &'static str, goal: Option<f64>, measure: fn(&Runs) -> Option<f64>) -> Target {
    Target {
        figure,
        goal,
        measure,
    }
}

const fn target(figure: &'static str, goal: f64, measure: fn(&Runs) -> Option<f64>) -> Target {
    row(figure, Some(goal), measure)
}

const fn info(figure: &'static str, measure: fn(&Runs) -> Option<f64>) -> Target {
    row(figure, None, measure)
}

/// Returns the performance targets for detecting one crash. `first_goals` holds the limits on the
/// median and the 99th percentile of the seconds until the first peer detects the crash. All
/// limits include the pause tolerance of 3 s.
const fn crash(first_goals: (f64, f64), informed_goal: f64) -> [Target; 4] {
    [
        target("first Down, median, s", first_goals.0, |runs| {
            first(runs, median)
        }),
        target("first Down, 99th percentile, s", first_goals.1, |runs| {
            first(runs, p99)
        }),
        target("all informed, median, s", informed_goal, |runs| {
            informed(runs, median)
        }),
        target("all informed, 99th percentile, s", 11.0, |runs| {
            informed(runs, p99)
        }),
    ]
}

/// Returns the performance targets for a run without crashes. `declarations_goal` limits the mean
/// number of false Down declarations per run.
const fn no_crashes(declarations_goal: f64) -> [Target; 2] {
    [
        target("false declarations, mean", declarations_goal, declarations),
        target("identity changes, mean", 0.0, changes),
    ]
}

/// Defines `EXPERIMENTS` from rows of `name: scenario, overrides, runs, targets`.
macro_rules! experiments {
    ($($name:literal: $scenario:literal, $changes:expr, $runs:literal, $targets:expr;)*) => {
        pub(super) const EXPERIMENTS: &[Experiment] = &[$(Experiment {
            name: $name,
            scenario: $scenario,
            changes: $changes,
            runs: $runs,
            targets: $targets,
        }),*];
    };
}

// The reference cluster sizes come first, then the `size-*` variants.
experiments! {
    "crash-128": "crash", &["nodes=128"], 200, &crash((6.5, 10.5), 7.5);
    "crash-1000": "crash", &["nodes=1000"], 40, &crash((7.0, 11.0), 8.0);
    "killed-process-10": "killed-process", &["nodes=10"], 200, &killed(Some(4.0));
    "killed-process-50": "killed-process", &["nodes=50"], 200, &killed(None);
    "blocked-32-of-128": "blocked", &[], 40, BLOCKED;
    "loss-10": "loss-10", &[], 20, LOSS_10;
    "loss-25": "loss-25", &[], 40, LOSS_25;
    "partition-30s": "partition", &["faults.partition.for=30s"], 20, PARTITION;
    "partition-120s": "partition", &[], 20, PARTITION;
    "isolated-one-180s": "isolated-one", &[], 20, ISOLATED_ONE;
    "total-isolation-5": "total-isolation", &[], 20, TOTAL_ISOLATION;
    "rolling-restart-128": "rolling-restart", &[], 10, ROLLING_RESTART;
    "quiet-128": "quiet", &[], 5, QUIET;
    "slow-100ms-8-of-128": "slow-100ms", &[], 20, SLOW;
    "slow-150ms-1-of-100": "slow-100ms", SLOW_ONE, 20, SLOW;
    "slow-crashes": "slow-crashes", LONGER, 20, SLOW_CRASHES;
    "blocked-crashes": "blocked-crashes", &[], 60, &crashes_among(11.0, None);
    "lossy-crashes": "lossy-crashes", &[], 200, &crashes_among(13.0, Some(550.0));
    "cut-crashes": "cut-crashes", &[], 60, &crashes_among(10.0, Some(200.0));
    "starved-16-of-128": "starved", &[], 20, STARVED;
    "rolling-crash-restart-128": "rolling-crash-restart", &[], 10, ROLLING_CRASH_RESTART;
    "joiner-10": "newcomer", &["nodes=10"], 100, &joiner(None, 0.2);
    "joiner-128": "newcomer", &[], 100, &joiner(Some(0.05), 0.3);
    "joiner-128-loss-5": "newcomer", &["network.link.loss_percent=5"], 100, &joiner(Some(0.1), 0.3);
    "joiner-1000": "newcomer", &["nodes=1000"], 10, &joiner(None, 1.0);
    "joiner-after-mass-crash": "newcomer", &[AFTER_CRASH], 200, LATE;
    "bootstrap-100": "bootstrap", &["nodes=100"], 3, &bootstrap(None);
    "bootstrap-100-loss-2": "bootstrap", &["nodes=100", LOSS_2], 3, &bootstrap(None);
    "bootstrap-1000": "bootstrap", &["nodes=1000"], 3, &bootstrap(Some(1.0));
    "bootstrap-1000-loss-2": "bootstrap", &["nodes=1000", LOSS_2], 3, &bootstrap(Some(2.0));
    "quiet-1000": "quiet", &["nodes=1000"], 1, QUIET;
    "size-3-crash": "crash", &["nodes=3"], 40, &crash((7.0, 11.0), 7.5);
    "size-10-crash": "crash", &["nodes=10"], 40, &crash((7.0, 11.0), 7.5);
    "size-32-crash": "crash", &["nodes=32"], 40, &crash((7.0, 11.0), 7.5);
    "size-3-blocked-1": "blocked", &["nodes=3", ONE], 20, &no_crashes(0.05);
    "size-10-blocked-3": "blocked", &["nodes=10", THREE], 20, &no_crashes(0.05);
    "size-32-blocked-8": "blocked", &["nodes=32", EIGHT], 20, &no_crashes(0.05);
    "size-1000-blocked-250": "blocked", &["nodes=1000", MANY], 2, &no_crashes(0.05);
    "size-3-loss-25": "loss-25", &["nodes=3"], 20, &no_crashes(1.0);
    "size-10-loss-25": "loss-25", &["nodes=10"], 20, &no_crashes(1.0);
    "size-32-loss-25": "loss-25", &["nodes=32"], 20, &no_crashes(1.0);
    "size-1000-loss-25": "loss-25", &["nodes=1000"], 2, &no_crashes(1.0);
}

/// Outlasts the slowness. A slow member can be falsely down when it crashes, so that only its slow
/// peers still have to declare it.
const LONGER: &[&str] = &["duration=180s"];
const ONE: &str = "faults.block.members={ count = 1 }";
const THREE: &str = "faults.block.members={ count = 3 }";
const EIGHT: &str = "faults.block.members={ count = 8 }";
const MANY: &str = "faults.block.members={ count = 250 }";

/// Returns the targets for a killed process whose host responds with ICMP port unreachable.
const fn killed(longest_goal: Option<f64>) -> [Target; 2] {
    [
        info("all informed, median, s", |runs| informed(runs, median)),
        row("all informed, longest, s", longest_goal, |runs| {
            informed(runs, longest)
        }),
    ]
}

const BLOCKED: &[Target] = &[
    target("false declarations, mean", 0.05, declarations),
    info("false Downs at healthy members, mean", |runs| {
        mean(runs, |run| run.tallies.downs_false_at_healthy as f64)
    }),
    info("false Downs at all members, mean", downs),
    info("any false Down in effect, s, mean", wrongly_down),
    target("identity changes, mean", 0.0, changes),
    info("bytes per node and second", bytes),
];

const LOSS_10: &[Target] = &[
    target("false Downs, mean", 0.0, downs),
    info("false declarations, mean", declarations),
    target("identity changes, mean", 0.0, changes),
    target("bytes per node and second", 300.0, bytes),
];

const LOSS_25: &[Target] = &[
    target("false declarations, mean", 1.0, declarations),
    info("false Downs, mean", downs),
    info("any false Down in effect, s, mean", wrongly_down),
    target("identity changes, mean", 0.0, changes),
    info("bytes per node and second", bytes),
];

const PARTITION: &[Target] = &[
    target("convergence after healing, median, s", 10.0, |runs| {
        listed(runs, median)
    }),
    target("convergence after healing, longest, s", 10.0, |runs| {
        listed(runs, longest)
    }),
    info("generations converged, median, s", |runs| {
        converged(runs, median)
    }),
    target("identity changes, mean", 0.0, changes),
];

const ISOLATED_ONE: &[Target] = &[
    target("healthy members renewed, most", 0.0, |runs| {
        let renewed = runs.iter().map(|run| run.tallies.healthy_members_renewed);
        Some(renewed.max()? as f64)
    }),
    info("convergence after healing, longest, s", |runs| {
        listed(runs, longest)
    }),
    info("false declarations, mean", declarations),
];

const TOTAL_ISOLATION: &[Target] = &[
    target("convergence after healing, median, s", 10.0, |runs| {
        listed(runs, median)
    }),
    target("convergence after healing, longest, s", 10.0, |runs| {
        listed(runs, longest)
    }),
];

const ROLLING_RESTART: &[Target] = &[
    target("Downs of running processes, mean", 0.0, |runs| {
        mean(runs, |run| {
            (run.tallies.downs_of_earlier_lives + run.tallies.downs_false) as f64
        })
    }),
    info("Downs of members that left, mean", |runs| {
        mean(runs, |run| run.tallies.downs_of_departed as f64)
    }),
    info("leaves reported after the restart, mean", |runs| {
        mean(runs, |run| run.tallies.goodbyes_heard_late as f64)
    }),
];

/// Overrides that turn the `slow-100ms` scenario's eight slow members into a single, even slower
/// one.
const SLOW_ONE: &[&str] = &[
    "nodes=100",
    "faults.slow.members={ count = 1 }",
    "faults.slow.per_datagram=150ms",
];

const SLOW: &[Target] = &[
    target("false declarations, mean", 0.0, declarations),
    target("any false Down in effect, s, mean", 0.0, wrongly_down),
    target("bytes per node and second", 100.0, bytes),
];

const SLOW_CRASHES: &[Target] = &[
    target("false declarations, mean", 130.0, declarations),
    info("by healthy members, mean", |runs| {
        mean(runs, |run| run.tallies.declarations_false_by_healthy as f64)
    }),
    info("bytes per node and second", bytes),
    target("first Down, median, s", 7.5, |runs| first(runs, median)),
    target("crashes never declared, all runs", 0.0, |runs| {
        Some(never_declared(runs) as f64)
    }),
];

const STARVED: &[Target] = &[
    target("false declarations, mean", 0.0, declarations),
    info("bytes per node and second", bytes),
];

const ROLLING_CRASH_RESTART: &[Target] = &[
    target("Downs of the current generation, mean", 0.0, downs),
    info("Downs of the old generation after restart, mean", |runs| {
        mean(runs, |run| run.tallies.downs_of_earlier_lives as f64)
    }),
    target("bytes per node and second", 441.0, bytes),
];

/// Returns the performance targets for detecting crashes that happen while other members are
/// degraded.
const fn crashes_among(p99_goal: f64, bytes_goal: Option<f64>) -> [Target; 4] {
    [
        info("first Down, median, s", |runs| first(runs, median)),
        target("first Down, 99th percentile, s", p99_goal, |runs| {
            first(runs, p99)
        }),
        info("false declarations, mean", declarations),
        row("bytes per node and second", bytes_goal, bytes),
    ]
}

const QUIET: &[Target] = &[
    target("bytes per node and second", 150.0, bytes),
    target("messages per node and second", 2.5, |runs| {
        mean(runs, |run| run.messages_per_node_second)
    }),
    target("false Downs, mean", 0.0, downs),
];

/// Returns the performance targets for the median time that a new member takes to join.
const fn joiner(knows_all_goal: Option<f64>, all_know_all_goal: f64) -> [Target; 2] {
    [
        row("newcomer knows all, median, s", knows_all_goal, |runs| {
            knows_all(runs, median)
        }),
        target(
            "convergence after the join, median, s",
            all_know_all_goal,
            |runs| listed(runs, median),
        ),
    ]
}

/// A scenario override that crashes a quarter of the members before a new member joins.
const AFTER_CRASH: &str = "faults=[{ kind = 'crash', members = { fraction = 0.25 } }, \
                           { kind = 'join', at = '20s', within = '10s' }]";

const LATE: &[Target] = &[
    target("newcomer knows all after 2.5 s or more, %", 1.0, |runs| {
        late(runs, |newcomer| newcomer.knows_all_seconds)
    }),
    info("all know newcomer after 2.5 s or more, %", |runs| {
        late(runs, |newcomer| newcomer.known_by_all_seconds)
    }),
];

const LOSS_2: &str = "network.link.loss_percent=2";

/// Returns the performance targets for a cluster whose members all join within one second, measured
/// for 30 s. The time and traffic limits are set for 1,000 members and multiplied by `factor` to
/// allow for packet loss. If `factor` is `None`, those values are only reported.
const fn bootstrap(factor: Option<f64>) -> [Target; 5] {
    let [seconds, mean, busiest] = match factor {
        Some(factor) => [
            Some(3.0 * factor),
            Some(60.0 * factor),
            Some(240.0 * factor),
        ],
        None => [None; 3],
    };

    [
        row("convergence, longest, s", seconds, |runs| {
            converged(runs, longest)
        }),
        info("99.9 % of the pairs, longest, s", |runs| {
            nearly_converged(runs, longest)
        }),
        row("kB sent, 8-byte identity, mean", mean, |runs| {
            Some(runs.kilobytes_mean())
        }),
        row("kB sent, 8-byte identity, busiest", busiest, |runs| {
            Some(runs.busiest().max)
        }),
        target("false Downs, mean", 0.0, downs),
    ]
}
