//! Per-handler run counters for `/v1/info` and `/metrics`.

use std::sync::Mutex;
use std::time::Duration;

use foca_agent_os::mutex::lock;
use foca_agent_os::time::now;
use foca_runtime_tokio::metrics::{MetricKind, PrometheusWriter};
use serde::Serialize;

use crate::running::process::Outcome;
use crate::spec::Handler;

#[derive(Default)]
pub(crate) struct Counters(Mutex<Inner>);

#[derive(Clone, Copy, Default)]
struct Totals {
    count: u64,
    time: Duration,
}

#[derive(Clone, Copy, Default)]
struct Inner {
    /// The number and total duration of runs, indexed by [`Outcome`].
    runs: [Totals; Outcome::ALL.len()],
    health: Health,
    delayed_batches: u64,
}

/// A handler's entry in `/v1/info`.
#[derive(Serialize)]
pub struct HandlerInfo {
    /// The handler's position in the configuration, starting at 1.
    number: usize,
    on: String,
    /// The handler's command line. Only the control socket exposes it, because it may contain
    /// passwords or tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<String>,
    runs: u64,
    failed: u64,
    dropped: u64,
    #[serde(flatten)]
    health: Health,
}

/// How a handler has fared lately.
#[derive(Clone, Copy, Default, Serialize)]
struct Health {
    /// When the handler's most recent run finished, in seconds since the Unix epoch.
    last: Option<f64>,
    code: Option<i32>,
    timed_out: bool,
    /// When the handler last failed, timed out or dropped an event.
    last_failure: Option<f64>,
    /// By how many the latest of those failures outnumber the successes since.
    excess_failures: u64,
}

impl Counters {
    /// Records a handler run or a dropped event, and returns how often `outcome` has now occurred.
    pub(crate) fn add(&self, outcome: Outcome, time: Duration, code: Option<i32>) -> u64 {
        let mut inner = lock(&self.0);
        let totals = &mut inner.runs[outcome as usize];
        totals.count += 1;
        totals.time += time;
        let count = totals.count;
        if code.is_some() {
            inner.health.last = Some(now());
            inner.health.code = code;
            inner.health.timed_out = outcome == Outcome::TimedOut;
        }
        count
    }

    /// Records whether the handler did its job.
    pub(crate) fn update_health(&self, has_failed: bool) {
        let health = &mut lock(&self.0).health;
        if has_failed {
            health.last_failure = Some(now());
            health.excess_failures += 1;
        } else {
            health.excess_failures = health.excess_failures.saturating_sub(1);
        }
    }

    /// Records that member events had to wait for the minimum interval between batches.
    pub(crate) fn add_delayed_batch(&self) {
        lock(&self.0).delayed_batches += 1;
    }

    pub(crate) fn info(
        &self,
        number: usize,
        handler: &Handler,
        run: Option<String>,
    ) -> HandlerInfo {
        let inner = lock(&self.0);
        let count = |outcome: Outcome| inner.runs[outcome as usize].count;
        let failed = count(Outcome::Failed) + count(Outcome::TimedOut);
        HandlerInfo {
            number,
            on: handler.on.join(","),
            run,
            runs: count(Outcome::Succeeded) + failed,
            failed,
            dropped: count(Outcome::Dropped),
            health: inner.health,
        }
    }
}

/// Renders the counters of all handlers in the Prometheus text format.
pub(crate) fn metrics<'a>(all: impl Iterator<Item = (&'a Handler, &'a Counters)>) -> String {
    let series = (1..).zip(all).map(|(number, (handler, counters))| {
        (
            format!("{number}"),
            handler.on.join(","),
            *lock(&counters.0),
        )
    });
    let series: Vec<_> = series.collect();
    let mut writer = PrometheusWriter::new();
    let mut write_counter = |name: &str, help: &str, value: fn(&Totals) -> f64| {
        writer.describe(name, MetricKind::Counter, help);
        for (number, on, counters) in &series {
            for (outcome, totals) in Outcome::ALL.into_iter().zip(&counters.runs) {
                let labels = [
                    ("handler", &**number),
                    ("on", on),
                    ("result", outcome.label()),
                ];
                writer.sample(name, &labels, value(totals));
            }
        }
    };
    if !series.is_empty() {
        write_counter(
            "foca_handler_runs_total",
            "Handler runs and dropped events, by result.",
            |totals| totals.count as f64,
        );
        write_counter(
            "foca_handler_seconds_total",
            "Time spent running handlers, by result.",
            |totals| totals.time.as_secs_f64(),
        );
        let name = "foca_handler_batches_delayed_total";
        let help = "Batches of member events that waited for the minimum interval between runs.";
        writer.describe(name, MetricKind::Counter, help);
        for (number, on, counters) in &series {
            let count = counters.delayed_batches;
            writer.sample(name, &[("handler", number), ("on", on)], count);
        }
    }

    writer.finish()
}
