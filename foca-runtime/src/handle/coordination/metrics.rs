//! The metrics of elections, jobs and shards.

use std::collections::BTreeMap;

use foca_core::{Broadcasts, Codec};

use crate::coordination::shards::group::Metrics;
use crate::driver::stats::DriverStats;
use crate::engine::Engine;
use crate::handle::metrics::fingerprint;
use crate::prometheus::{MetricKind, PrometheusWriter};
use crate::{Addressable, Handle};

/// The name, kind, help and value of a metric.
type Metric = (
    &'static str,
    MetricKind,
    &'static str,
    fn(&Metrics<'_>) -> u64,
);

const SHARD_METRICS: [Metric; 6] = [
    (
        "foca_shards_held",
        MetricKind::Gauge,
        "Shards that this node holds.",
        |it| it.held as u64,
    ),
    (
        "foca_shards_unheld",
        MetricKind::Gauge,
        "Shards that no active member holds or is about to take.",
        |it| it.unheld as u64,
    ),
    (
        "foca_shards_overdue",
        MetricKind::Gauge,
        "Shards that have waited for ten seconds to reach or leave this node.",
        |it| it.overdue as u64,
    ),
    (
        "foca_shards_failing",
        MetricKind::Gauge,
        "Shards whose work has failed repeatedly, and has not run for a minute since.",
        |it| it.failing as u64,
    ),
    (
        "foca_shards_failures_total",
        MetricKind::Counter,
        "Times that the work on a shard ended before the shard was revoked.",
        |it| it.failures,
    ),
    (
        "foca_shards_conflicts_total",
        MetricKind::Counter,
        "Shards that this node gave up because a peer held them too.",
        |it| it.conflicts,
    ),
];

impl<I, C, B> Handle<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    pub(in crate::handle) fn write_coordination(&self, writer: &mut PrometheusWriter) {
        self.write_elections(writer);
        self.write_jobs(writer);
        self.write_shards(writer);
    }

    /// Writes the gauges of the elections, if this node has ever joined one. They outlast the
    /// handles, so that an alert fires if all candidates have withdrawn.
    fn write_elections(&self, writer: &mut PrometheusWriter) {
        let state = self.shared().lock();
        let Some(election) = state.engine.election() else {
            return;
        };
        let is_waiting = election.campaigns.iter().any(|it| it.is_waiting());
        let campaigns = election.campaigns.iter();
        let specs: Vec<_> = campaigns.filter_map(|it| it.spec.upgrade()).collect();
        drop(state);
        let outcomes: Vec<_> = specs.iter().map(|it| self.refresh_election(it)).collect();

        let has_leader =
            !outcomes.is_empty() && outcomes.iter().all(|(leader, _)| leader.is_some());
        let name = "foca_election_has_leader";
        let help = "Whether this node sees a leader in its election.";
        writer.describe(name, MetricKind::Gauge, help);
        writer.sample(name, &[], u64::from(has_leader));

        // The member that its peers see as the leader may lack its quorum.
        let is_leading = outcomes.iter().any(|(_, leadership)| leadership.is_some());
        let name = "foca_election_leading";
        writer.describe(name, MetricKind::Gauge, "Whether this node is the leader.");
        writer.sample(name, &[], u64::from(is_leading));

        let name = "foca_election_waiting";
        let help = "Whether this candidate lacks a majority, because too many others have failed.";
        writer.describe(name, MetricKind::Gauge, help);
        writer.sample(name, &[], u64::from(is_waiting));
    }

    fn write_jobs(&self, writer: &mut PrometheusWriter) {
        // Prometheus rejects a repeated series, so later jobs of the same name get a number.
        let mut jobs = BTreeMap::new();
        for job in self.shared().lock().engine.coordination.scheduler.jobs() {
            let (mut name, mut number) = (job.name().to_owned(), 1);
            while jobs.contains_key(&name) {
                number += 1;
                name = format!("{}#{number}", job.name());
            }
            jobs.insert(name, ([job.period(), job.succeeded()], job.election()));
        }
        if jobs.is_empty() {
            return;
        }

        let cluster = self.cluster();
        let gauges = [
            ("foca_job_period_seconds", "The period of a job."),
            (
                "foca_job_last_success_timestamp_seconds",
                "The latest tick whose run succeeded on this node, or 0.",
            ),
        ];
        for (index, (metric, help)) in gauges.into_iter().enumerate() {
            writer.describe(metric, MetricKind::Gauge, help);
            for (name, (values, _)) in &jobs {
                let labels = [("cluster", &*cluster), ("job_name", name)];
                writer.sample(metric, &labels, values[index]);
            }
        }

        let metric = "foca_job_leader_hash";
        let help = "Hash of a job's leader. Jobs with equal hashes are in the same election.";
        writer.describe(metric, MetricKind::Gauge, help);
        // Reading an election runs its filter on all members, so its jobs share one read.
        let mut leaders = BTreeMap::new();
        for (name, (_, election)) in &jobs {
            let leader = leaders
                .entry(election.as_ptr())
                .or_insert_with(|| self.refresh_election(&election.upgrade()?).0);
            if let Some(leader) = leader {
                let labels = [("cluster", &*cluster), ("job_name", name)];
                writer.sample(metric, &labels, fingerprint([&*leader]));
            }
        }
    }

    fn write_shards(&self, writer: &mut PrometheusWriter) {
        let cluster = self.cluster();
        let (state, now) = self.shared().lock_at(self.shared().now());
        let groups = state.engine.shards().into_iter().flat_map(|it| it.iter());
        let groups = Vec::from_iter(groups.map(|group| group.metrics(now)));
        if groups.is_empty() {
            return;
        }

        for (name, kind, help, value) in SHARD_METRICS {
            writer.describe(name, kind, help);
            for group in &groups {
                let labels = [("cluster", &*cluster), ("shards", group.name)];
                writer.sample(name, &labels, value(group));
            }
        }
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    pub(in crate::handle) fn add_coordination_stats(
        engine: &Engine<I, C, B>,
        stats: &mut DriverStats,
    ) {
        let coordination = &engine.coordination;
        stats.job_ticks_skipped = coordination.scheduler.ticks_skipped();
        stats.job_runs_failed = coordination.scheduler.runs_failed();
        stats.job_receipts_omitted += coordination.receipts_omitted;
        if let Some(election) = engine.election() {
            stats.changes_forgotten = election.changes_forgotten();
        }
    }
}
