//! Time per workload.

use super::table::{Table, factor, judge, thousands, time};
use super::sampler::in_turns;
use super::{Effort, Rows};
use crate::Make;
use crate::workload::Work;

/// A goal for ours on `Wire::Native`.
#[derive(Clone, Copy)]
enum Goal {
    /// This many times faster than the published crate.
    Faster(f64),
    /// At most this many seconds.
    Within(f64),
    /// At most this many times the time of ours with this number of members.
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

/// The work, the number of members, and the goals.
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

/// The medians of a row, for each implementation that can do the work.
struct Measured {
    work: Work,
    members: usize,
    medians: Vec<(Make, f64)>,
}

impl Measured {
    fn median(&self, make: Make) -> Option<f64> {
        let found = self.medians.iter().find(|(other, _)| *other == make);
        found.map(|(_, median)| *median)
    }
}

/// The implementations of others.
const OTHERS: &[Make] = Make::ALL.split_at(2).1;

pub(super) fn section(effort: Effort, rows: &Rows) -> String {
    let published = Make::Published.as_str();
    let mut heads = vec!["work".to_owned(), "N".to_owned(), "ours".to_owned()];
    heads.extend(OTHERS.iter().map(|it| format!("{} / ours", it.as_str())));
    heads.push(format!("{published} / ours, foca2 wire"));
    heads.extend(["goal".to_owned(), String::new()]);
    let mut table = Table::new(heads);
    let mut measured: Vec<Measured> = Vec::new();
    for (work, members, goals) in ROWS {
        if *members > effort.members_max() || !rows.want(*work) {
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
    let suited = Make::ALL.iter().filter(|make| work.suits(**make));
    let prepared = suited.clone().map(|make| work.prepare(*make, members));
    let medians = in_turns(&mut prepared.collect::<Vec<_>>(), effort.patience());
    Measured {
        work,
        members,
        medians: suited.copied().zip(medians).collect(),
    }
}

fn cells(goals: &[Goal], latest: &Measured, earlier: &[Measured]) -> Vec<String> {
    let ratio = |theirs: Make, ours: Make| Some(latest.median(theirs)? / latest.median(ours)?);
    let ours = latest.median(Make::Ours);
    let is_met = |goal| match goal {
        Goal::Faster(times) => Some(ratio(Make::Published, Make::Ours)? >= times),
        Goal::Within(seconds) => Some(ours? <= seconds),
        Goal::AtMostOwn(factor, members) => {
            let mut earlier = earlier.iter();
            let base = earlier.find(|it| it.work == latest.work && it.members == members)?;
            Some(ours? <= base.median(Make::Ours)? * factor)
        }
    };
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
    let members = thousands(latest.members as u64);
    let mut cells = vec![latest.work.as_str().to_owned(), members];
    cells.push(or_dash(ours.map(time)));
    let ratios = OTHERS.iter().map(|make| ratio(*make, Make::Ours));
    cells.extend(ratios.map(|it| or_dash(it.map(factor))));
    cells.push(or_dash(ratio(Make::Published, Make::Foca2).map(factor)));
    cells.extend(judge(goals.iter().map(|it| (it.text(), is_met(*it)))));
    cells
}
