//! Report section on wall time per workload.

use super::sampler::time_interleaved;
use super::table::{Table, factor, judge, thousands, time};
use super::{Effort, Rows};
use crate::Implementation;
use crate::workload::Work;

/// A performance target for `foca-core` with `Wire::Native`.
#[derive(Clone, Copy)]
enum Goal {
    /// A run must be at least this many times faster than with `foca` 2.0.0.
    Faster(f64),
    /// A run must take at most this many seconds.
    Within(f64),
    /// A run must take at most this multiple of the time that `foca-core` needs for the same
    /// workload at the given cluster size.
    AtMostOwn(f64, usize),
}

impl Goal {
    fn text(self) -> String {
        match self {
            Self::Faster(1.0) => "not slower".to_owned(),
            Self::Faster(times) => format!("{} faster", factor(times)),
            Self::Within(seconds) => format!("at most {}", time(seconds)),
            Self::AtMostOwn(times, members) => format!("at most {} own N={members}", factor(times)),
        }
    }
}

/// A benchmark case: a workload, its cluster size and its performance targets.
type Row = (Work, usize, &'static [Goal]);

const ROWS: &[Row] = &[
    (Work::Ping, 10, &[Goal::Faster(1.0)]),
    (Work::Ping, 1_000, &[]),
    (Work::Ping, 10_000, &[]),
    (
        Work::Ping,
        100_000,
        &[Goal::Faster(200.0), Goal::AtMostOwn(2.0, 1_000)],
    ),
    (Work::KnownUpdates, 10, &[Goal::Faster(1.0)]),
    (Work::KnownUpdates, 1_000, &[]),
    (Work::KnownUpdates, 100_000, &[Goal::Faster(300.0)]),
    (Work::AppliedUpdates, 1_000, &[]),
    (Work::AppliedUpdates, 100_000, &[Goal::Faster(500.0)]),
    (Work::GossipRound, 10, &[]),
    (Work::GossipRound, 1_000, &[]),
    (Work::GossipRound, 10_000, &[Goal::Faster(100.0)]),
    (Work::Announce, 10, &[]),
    (Work::Announce, 1_000, &[]),
    (Work::Announce, 100_000, &[Goal::Faster(20.0)]),
    (Work::Restore, 1_000, &[]),
    (Work::Restore, 100_000, &[Goal::Within(0.05)]),
    (Work::Merge, 1_000, &[]),
    (Work::Merge, 100_000, &[Goal::Within(0.05)]),
];

/// The median seconds per run of each implementation that supports a workload.
struct Measured {
    work: Work,
    members: usize,
    medians: Vec<(Implementation, f64)>,
}

impl Measured {
    fn median(&self, implementation: Implementation) -> Option<f64> {
        let found = self
            .medians
            .iter()
            .find(|(other, _)| *other == implementation);
        found.map(|(_, median)| *median)
    }
}

/// The third-party implementations.
const OTHERS: &[Implementation] = Implementation::ALL.split_at(2).1;

pub(super) fn section(effort: Effort, rows: &Rows) -> String {
    let published = Implementation::Published.as_str();
    let mut headers = vec!["work".to_owned(), "N".to_owned(), "ours".to_owned()];
    headers.extend(
        OTHERS
            .iter()
            .map(|implementation| format!("{} / ours", implementation.as_str())),
    );
    headers.push(format!("{published} / ours, foca2 wire"));
    headers.extend(["goal".to_owned(), String::new()]);
    let mut table = Table::new(headers);
    let mut measured: Vec<Measured> = Vec::new();
    for (work, members, goals) in ROWS {
        if *members > effort.members_max() || !rows.matches(*work) {
            continue;
        }
        eprintln!("times: {}, N={members}", work.as_str());
        let latest = measure(*work, *members, effort);
        table.row(cells(goals, &latest, &measured));
        measured.push(latest);
    }
    table.finish()
}

fn measure(work: Work, members: usize, effort: Effort) -> Measured {
    let suited = Implementation::ALL
        .iter()
        .filter(|implementation| work.is_supported_by(**implementation));
    let prepared = suited
        .clone()
        .map(|implementation| work.prepare(*implementation, members));
    let medians = time_interleaved(&mut prepared.collect::<Vec<_>>(), effort.budget());
    Measured {
        work,
        members,
        medians: suited.copied().zip(medians).collect(),
    }
}

fn cells(goals: &[Goal], latest: &Measured, earlier: &[Measured]) -> Vec<String> {
    let ratio = |theirs: Implementation, ours: Implementation| {
        Some(latest.median(theirs)? / latest.median(ours)?)
    };
    let ours = latest.median(Implementation::Ours);
    let is_met = |goal| match goal {
        Goal::Faster(times) => {
            Some(ratio(Implementation::Published, Implementation::Ours)? >= times)
        }
        Goal::Within(seconds) => Some(ours? <= seconds),
        Goal::AtMostOwn(factor, members) => {
            let mut earlier = earlier.iter();
            let base = earlier.find(|row| row.work == latest.work && row.members == members)?;
            Some(ours? <= base.median(Implementation::Ours)? * factor)
        }
    };
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
    let members = thousands(latest.members as u64);
    let mut cells = vec![latest.work.as_str().to_owned(), members];
    cells.push(or_dash(ours.map(time)));
    let ratios = OTHERS
        .iter()
        .map(|implementation| ratio(*implementation, Implementation::Ours));
    cells.extend(ratios.map(|ratio| or_dash(ratio.map(factor))));
    cells.push(or_dash(
        ratio(Implementation::Published, Implementation::Foca2).map(factor),
    ));
    cells.extend(judge(goals.iter().map(|goal| (goal.text(), is_met(*goal)))));
    cells
}
