//! How often a handler has run, and how that went.

use std::fmt::Write as _;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;

use crate::handlers::process::Outcome;
use crate::handlers::spec::Handler;

#[derive(Default)]
pub(crate) struct Counts(Mutex<Inner>);

#[derive(Default)]
struct Inner {
    /// By outcome: how often, and how long it took together.
    runs: [(u64, Duration); Outcome::ALL.len()],
    last: Option<SystemTime>,
    code: Option<i32>,
}

/// A handler as `/v1/info` shows it.
#[derive(Serialize)]
pub(crate) struct Shown {
    /// Its place among all handlers, from one.
    number: usize,
    on: String,
    /// The command, which can have a token. Only those who may command the agent read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<String>,
    runs: u64,
    failed: u64,
    dropped: u64,
    /// When it ended last, in seconds since the Unix epoch.
    last: Option<f64>,
    code: Option<i32>,
}

impl Counts {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how often that has happened.
    pub(crate) fn add(&self, outcome: Outcome, time: Duration, code: Option<i32>) -> u64 {
        let mut inner = self.lock();
        let (count, total) = &mut inner.runs[outcome as usize];
        *count += 1;
        *total += time;
        let count = *count;
        if code.is_some() {
            (inner.last, inner.code) = (Some(SystemTime::now()), code);
        }
        count
    }

    pub(crate) fn show(&self, number: usize, handler: &Handler, run: Option<String>) -> Shown {
        let inner = self.lock();
        let count = |outcome: Outcome| inner.runs[outcome as usize].0;
        let failed = count(Outcome::Failed) + count(Outcome::Ended);
        let since = inner
            .last
            .and_then(|last| last.duration_since(UNIX_EPOCH).ok());
        Shown {
            number,
            on: handler.on.join(","),
            run,
            runs: count(Outcome::Done) + failed,
            failed,
            dropped: count(Outcome::Dropped),
            last: since.map(|since| since.as_secs_f64()),
            code: inner.code,
        }
    }
}

/// The counts of all handlers for Prometheus.
pub(crate) fn metrics<'a>(all: impl Iterator<Item = (&'a Handler, &'a Counts)>) -> String {
    let mut series = Vec::new();
    for (number, (handler, counts)) in (1..).zip(all) {
        // The names of events need no escapes.
        let on = handler.on.join(",");
        for (outcome, (count, time)) in Outcome::ALL.into_iter().zip(counts.lock().runs) {
            let result = outcome.label();
            let labels = format!("{{handler=\"{number}\",on=\"{on}\",result=\"{result}\"}}");
            series.push((labels, count as f64, time.as_secs_f64()));
        }
    }
    let mut text = String::new();
    let mut add = |name: &str, help: &str, value: fn(&(String, f64, f64)) -> f64| {
        // Writing to memory cannot fail.
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} counter");
        for it in &series {
            let _ = writeln!(text, "{name}{} {}", it.0, value(it));
        }
    };
    if !series.is_empty() {
        let help = "How often the commands of handlers ran, or events were dropped.";
        add("foca_handler_runs_total", help, |it| it.1);
        let help = "How long the commands of handlers ran.";
        add("foca_handler_seconds_total", help, |it| it.2);
    }
    text
}
