//! Rapid figure 10: ten of 1,000 processes lose 80 % of their inbound or outbound traffic.

use std::time::Duration;

use foca_core::{Config, Damping, LocalHealth};

use super::views::{DownEvents, FAULTY, MEMBERS, ViewSizes, Views, cluster_with, faulty, plot};
use crate::sample::Sample;
use crate::{Experiment, Row, Run, Table, Tolerance};
use foca_sim_network::Access;

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "rapid-loss",
    has_plot: true,
    summary: "Rapid figure 10: ten of 1,000 processes lose 80 % of their datagrams",
    table,
};

/// Loss rate of the faulty members, in parts per million.
const LOSS_PER_MILLION: u32 = 800_000;

/// Interval at which membership views are sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);

/// How the cluster treats members that repeatedly refute suspicions.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Policy {
    /// Members that flap between suspect and alive stay in the cluster, as with the default
    /// settings.
    Kept,
    /// Members that flap between suspect and alive are temporarily kept out of the cluster by
    /// `Detector::damping`, with its default settings.
    Damped,
}

impl Policy {
    const ALL: [Self; 2] = [Self::Kept, Self::Damped];

    const fn name(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::Damped => "damped",
        }
    }

    fn config(self) -> Config {
        let config = Config::lan().with(|settings| {
            if self == Self::Damped {
                settings.detector.damping = Some(Damping::default());
                // A lossy member refutes after every failed probe, and damping counts refutations.
                // Local health makes such a member probe less often, as in the Lifeguard paper.
                settings.detector.local_health = Some(LocalHealth::PAPER);
            }
        });
        config.unwrap_or_else(|error| unreachable!("defaults are valid: {error}"))
    }

    /// Returns the duration of the packet loss, and of the window at its end in which views are
    /// sampled.
    ///
    /// The figure covers about six minutes. Flap damping needs longer, because a member with 80 %
    /// loss refutes only 1.6 suspicions per minute, and all ten lossy members must refute often
    /// enough to be suppressed.
    const fn lossy(self) -> (Duration, Duration) {
        match self {
            Self::Kept => (Duration::from_secs(360), Duration::from_secs(180)),
            Self::Damped => (Duration::from_secs(1_200), Duration::from_secs(300)),
        }
    }
}

/// The direction in which the faulty members lose datagrams. The figure's caption and the paper's
/// text disagree about it, so every direction is run.
#[derive(Clone, Copy, Debug)]
enum Direction {
    In,
    Out,
    Both,
}

impl Direction {
    const ALL: [Self; 3] = [Self::In, Self::Out, Self::Both];

    const fn name(self) -> &'static str {
        match self {
            Self::In => "received",
            Self::Out => "sent",
            Self::Both => "received and sent",
        }
    }

    fn access(self) -> Access {
        let (lost_in, lost_out) = match self {
            Self::In => (LOSS_PER_MILLION, 0),
            Self::Out => (0, LOSS_PER_MILLION),
            Self::Both => (LOSS_PER_MILLION, LOSS_PER_MILLION),
        };
        Access {
            loss_in_per_million: lost_in,
            loss_out_per_million: lost_out,
            ..Access::default()
        }
    }
}

/// The parameters of one run.
#[derive(Clone, Copy)]
struct Job {
    policy: Policy,
    direction: Direction,
    seed: u64,
}

struct Outcome {
    samples: Vec<Views>,
    sizes: ViewSizes,
    healthy_down: u64,
    faulty_down: usize,
}

fn table(run: &Run<'_>) -> Table {
    let members = run.pick(120, 1_000, 1_000) as usize;
    let seeds = run.pick(1, 1, 5);
    let mut jobs = Vec::new();
    for policy in Policy::ALL {
        for direction in Direction::ALL {
            jobs.extend((0..seeds).map(|seed| Job {
                policy,
                direction,
                seed,
            }));
        }
    }
    let runs = run.each("lossy members", &jobs, |job| outcome(*job, members));

    // The jobs of one policy and direction are adjacent, and form one cell.
    let cells: Vec<(&Job, &[Outcome])> = jobs
        .iter()
        .step_by(seeds as usize)
        .zip(runs.chunks(seeds as usize))
        .collect();
    let shortest = cells.iter().map(|(job, runs)| {
        let settings = match job.policy {
            Policy::Kept => "default settings",
            Policy::Damped => "flap damping",
        };
        let label = format!("{settings}, loss of {} datagrams: ", job.direction.name());
        let [_, shortest] = runs[0].sizes.lines(&label);
        shortest
    });

    Table {
        name: EXPERIMENT.name,
        plot: plot(
            "Ten members lose 80 % of their datagrams (Rapid experiment, simulated)",
            shortest.collect(),
        ),
        source: "Rapid (ATC 2018), figure 10",
        setup: format!(
            "Ten of N = {members} lose 80 % of what they receive, send, or both (published: N = {MEMBERS}; the caption says \
             received, the text sent); one-way 0.5 to 2 ms, {seeds} runs each. Kept: Config::lan(), six minutes. Damped: with \
             Detector::damping, which no preset has, 20 minutes"
        ),
        rows: cells
            .iter()
            .flat_map(|(job, runs)| judge(job, runs, members))
            .collect(),
        notes: vec![
            "Views are sampled every 10 s, during the last three minutes (kept) or five minutes \
             (damped). Rapid counts the fraction of failed probes and removes exactly the ten. \
             A SWIM detector lets a member refute, and one datagram in five gets through, so \
             the member is kept unless flap damping is enabled. Only runs with damping are \
             checked. Loss in both directions was not published and is not checked."
                .to_owned(),
        ],
    }
}

fn judge(job: &Job, runs: &[Outcome], members: usize) -> Vec<Row> {
    let samples: Vec<&Views> = runs.iter().flat_map(|run| &run.samples).collect();
    let exact = samples
        .iter()
        .filter(|views| views.are_exact(members))
        .count();
    let distinct = samples
        .iter()
        .map(|views| views.distinct)
        .max()
        .unwrap_or(0);
    let false_removals: u64 = runs.iter().map(|run| run.healthy_down).sum();
    let min: Sample = samples.iter().map(|views| views.sizes.0 as f64).collect();
    let max: Sample = samples.iter().map(|views| views.sizes.1 as f64).collect();
    let removals: usize = runs.iter().map(|run| run.faulty_down).sum();
    let per_observer = removals as f64 / runs.len() as f64 / (members - FAULTY) as f64;
    let settled: Sample = runs
        .iter()
        .filter_map(|run| run.sizes.stable_since(members - FAULTY))
        .collect();

    let name = |label: &str| format!("{}, {}: {label}", job.direction.name(), job.policy.name());
    let judged = |row: Row| match (job.policy, job.direction) {
        (Policy::Damped, Direction::In | Direction::Out) => {
            row.within(Tolerance::Absolute(0.0)).digits(0)
        }
        (Policy::Kept, _) | (Policy::Damped, Direction::Both) => row.digits(0),
    };

    let mut rows = vec![
        judged(Row::new(
            name("samples with exactly the ten removed from all views"),
            samples.len() as f64,
            exact as f64,
        ))
        .detail(format!(
            "views of {:.0} to {:.0} members",
            min.min(),
            max.max()
        )),
        judged(Row::new(
            name("distinct views among healthy members, max"),
            1.0,
            distinct as f64,
        )),
        judged(Row::new(
            name("healthy members removed"),
            0.0,
            false_removals as f64,
        )),
        Row::new(
            name("removals of lossy members per healthy member"),
            FAULTY as f64,
            per_observer,
        )
        .digits(1),
    ];

    if settled.len() > 0 {
        let row = Row::new(
            name("seconds until all lossy members stay removed, max"),
            None,
            settled.max(),
        );
        let detail = format!("{} of {} runs", settled.len(), runs.len());
        rows.push(row.digits(0).detail(detail));
    }
    rows
}

fn outcome(job: Job, members: usize) -> Outcome {
    let mut cluster = cluster_with(job.seed, members, &job.policy.config());
    for faulty in faulty() {
        cluster.network.set_access(&faulty, job.direction.access());
    }
    let (lossy, window) = job.policy.lossy();
    let mut sizes = ViewSizes::default();
    sizes.record(&mut cluster, members, lossy - window);
    let mut samples = Vec::new();
    for _ in 0..window.as_secs() / SAMPLE_INTERVAL.as_secs() {
        sizes.record(&mut cluster, members, SAMPLE_INTERVAL);
        samples.push(Views::sample(&cluster, members));
    }
    let mut reports = DownEvents::default();
    reports.read(&cluster);
    Outcome {
        samples,
        sizes,
        healthy_down: reports.healthy_down,
        faulty_down: reports.faulty_down.len(),
    }
}
