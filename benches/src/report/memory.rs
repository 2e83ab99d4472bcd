//! Heap per member, and allocations per workload.

use foca_core_support::counting::measure;

use super::table::{Table, digits, judge, thousands};
use super::{Effort, Rows};
use crate::Make;
use crate::identity::{Id, Name as _, Named, others};
use crate::ours::Ours;
use crate::bench_node::{Duty, Message, Peer};
use crate::published::Published;
use crate::workload::{Work, time};

/// The smallest number of members in the figure for the worst case.
const MEMBERS_MIN: usize = 10;

/// Members in a datagram.
const ROOM: usize = 137;

/// Bytes of heap per member of one node.
struct Footprint {
    /// Of a node that has added members one by one.
    one_by_one: f64,
    /// The maximum on the way, and the number of members at it.
    worst: (f64, usize),
    /// After adding all at once, without pending updates.
    quiet: f64,
    /// The same with pending updates about all of them.
    backlog: f64,
}

fn footprint<P: Peer>(make: Make, members: usize) -> Footprint {
    eprintln!("memory: {}", make.as_str());
    let per_member = |add_members: fn(&mut P, &[Id], u32)| {
        let mut peer = P::new(make, members, Duty::Answer, ROOM);
        let others = others(members);
        let ((), heap) = measure(|| add_members(&mut peer, &others, 0));
        assert_eq!(peer.members(), members);
        heap.kept_bytes as f64 / members as f64
    };
    let mut peer = P::new(make, members, Duty::Answer, ROOM);
    let (mut kept_bytes, mut one_by_one, mut worst) = (0, 0.0, (0.0, 0));
    for known in 1..=members {
        kept_bytes += measure(|| peer.restore(&[Id::new(known)], 0)).1.kept_bytes;
        one_by_one = kept_bytes as f64 / known as f64;
        if known >= MEMBERS_MIN && one_by_one > worst.0 {
            worst = (one_by_one, known);
        }
    }
    Footprint {
        one_by_one,
        worst,
        quiet: per_member(P::restore),
        backlog: per_member(P::merge),
    }
}

pub(super) fn heap_section(effort: Effort) -> String {
    let members = effort.members_max();
    let figures = [
        footprint::<Ours>(Make::Ours, members),
        footprint::<Ours>(Make::Foca2, members),
        footprint::<Published>(Make::Published, members),
    ];
    let exactly = |bytes: f64| format!("{bytes:.1}");
    let row = |what: &str, figure: fn(&Footprint) -> f64, goal| {
        let name = format!("{what}, N={}", thousands(members as u64));
        let figures = figures.each_ref().map(figure);
        cells(&[name], figures.map(exactly), figures[0], goal)
    };
    let mut table = table(&["bytes of heap per member"]);
    table.row(row("quiet, added one by one", |it| it.one_by_one, 96.0));
    table.row(row("quiet, restored at once", |it| it.quiet, 96.0));
    let name = format!("quiet, one by one, worst of all N from {MEMBERS_MIN} on");
    let worst = figures.each_ref().map(|it| {
        let (bytes, members) = it.worst;
        format!("{} (N={})", exactly(bytes), thousands(members as u64))
    });
    table.row(cells(&[name], worst, figures[0].worst.0, 140.0));
    table.row(row(
        "all in the backlog, merged at once",
        |it| it.backlog,
        180.0,
    ));
    table.finish()
}

/// Uncounted runs first, so that every buffer has reached its size, then counted ones.
const WARM_UP_RUNS: u64 = 300;
const COUNTED_RUNS: u64 = 200;

/// Workloads that must not allocate once they run steadily.
const ROWS: [Work; 5] = [
    Work::Ping,
    Work::KnownUpdates,
    Work::AppliedUpdates,
    Work::GossipRound,
    Work::Announce,
];

/// Number of members in these rows, and in the one where addresses are strings.
const MEMBERS: usize = 1_000;
const NAMED_MEMBERS: usize = 10_000;

/// Those of the larger number that send a `Ping` each, evenly spread over all.
const SENDERS: usize = 50;

/// Identities in a `Ping`, source and destination. Decoding them must allocate if addresses are strings.
const NAMED_IDS: f64 = 2.0;

pub(super) fn allocations_section(effort: Effort, rows: &Rows) -> String {
    let mut table = table(&["allocations per run", "N"]);
    let mut row = |name: &str, members: usize, figures: [f64; 3], goal| {
        let names = [name.to_owned(), thousands(members as u64)];
        table.row(cells(&names, figures.map(digits), figures[0], goal));
    };
    for work in ROWS.into_iter().filter(|work| rows.want(*work)) {
        eprintln!("allocations: {}", work.as_str());
        let figures = Make::FOCA.map(|make| allocations(work, make));
        row(work.as_str(), MEMBERS, figures, 0.0);
    }
    if rows.want(Work::Ping) {
        eprintln!("allocations: addresses that are strings");
        let members = NAMED_MEMBERS.min(effort.members_max());
        let figures = [
            named_ping_allocations::<Ours<_>>(Make::Ours, members),
            named_ping_allocations::<Ours<_>>(Make::Foca2, members),
            named_ping_allocations::<Published<_>>(Make::Published, members),
        ];
        let name = "`Ping` to `Ack`, addresses are `String`s";
        row(name, members, figures, NAMED_IDS);
    }
    table.finish()
}

fn allocations(work: Work, make: Make) -> f64 {
    let mut workload = work.prepare(make, MEMBERS);
    time(workload.as_mut(), WARM_UP_RUNS);
    let mut allocations = 0;
    for _ in 0..COUNTED_RUNS {
        if workload.runs_left() == 0 {
            workload.replenish();
        }
        allocations += measure(|| workload.run(1)).1.allocations;
    }
    allocations as f64 / COUNTED_RUNS as f64
}

/// Has a node answer a `Ping` of each sender twice, and counts the second time.
fn named_ping_allocations<P: Peer<Named>>(make: Make, members: usize) -> f64 {
    let mut peer = P::new(make, members, Duty::Answer, ROOM);
    peer.restore(&others(members), 0);
    let senders = (1..=members).step_by(members.div_ceil(SENDERS));
    let ping = |n| peer.write(Named::numbered(n), Message::Ping { number: 7 }, &[]);
    let pings: Vec<Vec<u8>> = senders.map(ping).collect();
    let answer_all = |peer: &mut P| pings.iter().for_each(|ping| peer.receive(ping));
    answer_all(&mut peer);
    let [before, _] = peer.sent().total();
    let ((), heap) = measure(|| answer_all(&mut peer));
    assert_eq!(peer.sent().total()[0] - before, pings.len() as u64);
    heap.allocations as f64 / pings.len() as f64
}

/// A table with these columns, one for each `foca`, and the goals of ours.
fn table(heads: &[&str]) -> Table {
    let figures = Make::FOCA.map(Make::as_str);
    Table::new([heads, &figures, &["goal", ""]].concat())
}

fn cells(names: &[String], figures: [String; 3], ours: f64, goal: f64) -> Vec<String> {
    let judged = judge([(format!("at most {}", digits(goal)), Some(ours <= goal))]);
    [names, &figures, &judged].concat()
}
