//! Report section on wall time per workload.

use super::sampler::time_interleaved;
use super::table::{Table, rough_factor, thousands, time};
use super::{Effort, Rows};
use crate::Implementation;
use crate::workload::Work;

/// The workloads, each with its cluster size.
const ROWS: &[(Work, usize)] = &[
    (Work::Ping, 10),
    (Work::Ping, 1_000),
    (Work::Ping, 10_000),
    (Work::Ping, 100_000),
    (Work::KnownUpdates, 10),
    (Work::KnownUpdates, 1_000),
    (Work::KnownUpdates, 100_000),
    (Work::AppliedUpdates, 1_000),
    (Work::AppliedUpdates, 100_000),
    (Work::GossipRound, 10),
    (Work::GossipRound, 1_000),
    (Work::GossipRound, 10_000),
    (Work::Announce, 10),
    (Work::Announce, 1_000),
    (Work::Announce, 100_000),
    (Work::Restore, 1_000),
    (Work::Restore, 100_000),
    (Work::Merge, 1_000),
    (Work::Merge, 100_000),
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
    let mut table = Table::new(headers);
    for (work, members) in ROWS {
        if *members > effort.members_max() || !rows.matches(*work) {
            continue;
        }
        eprintln!("times: {}, N={members}", work.as_str());
        table.row(cells(&measure(*work, *members, effort)));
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

fn cells(measured: &Measured) -> Vec<String> {
    let ratio = |theirs: Implementation, ours: Implementation| {
        Some(measured.median(theirs)? / measured.median(ours)?)
    };
    let ours = measured.median(Implementation::Ours);
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
    let members = thousands(measured.members as u64);
    let mut cells = vec![measured.work.as_str().to_owned(), members];
    cells.push(or_dash(ours.map(time)));
    let ratios = OTHERS
        .iter()
        .map(|implementation| ratio(*implementation, Implementation::Ours));
    cells.extend(ratios.map(|ratio| or_dash(ratio.map(rough_factor))));
    cells.push(or_dash(
        ratio(Implementation::Published, Implementation::Foca2).map(rough_factor),
    ));
    cells
}
