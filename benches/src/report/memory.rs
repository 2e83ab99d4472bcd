//! Report sections on heap usage per member and allocations per workload.

use foca_core_support::counting::measure;

use super::table::{Table, digits, thousands};
use super::{Effort, Rows};
use crate::Implementation;
use crate::bench_node::{BenchNode, Message, Mode};
use crate::foca2_adapter::Published;
use crate::identity::{BenchIdentity as _, Id, StringId, others};
use crate::ours::Ours;
use crate::workload::{Work, time};

/// Smallest cluster size considered when searching for the highest heap usage per member.
const MEMBERS_MIN: usize = 10;

/// Number of member records per datagram.
const DATAGRAM_CAPACITY: usize = 137;

/// A node's heap usage in bytes per member.
struct Footprint {
    /// Heap bytes per member after adding members one at a time.
    one_by_one: f64,
    /// The highest heap bytes per member while adding members one at a time, and the member count
    /// at which that occurred.
    worst: (f64, usize),
    /// Heap bytes per member after adding all members at once, with no updates waiting to be
    /// gossiped.
    quiet: f64,
    /// Heap bytes per member after adding all members at once, with an update about each waiting to
    /// be gossiped.
    backlog: f64,
}

fn footprint<P: BenchNode>(implementation: Implementation, members: usize) -> Footprint {
    eprintln!("memory: {}", implementation.as_str());
    let per_member = |add_members: fn(&mut P, &[Id], u32)| {
        let mut node = P::new(implementation, members, Mode::Respond, DATAGRAM_CAPACITY);
        let others = others(members);
        let ((), heap) = measure(|| add_members(&mut node, &others, 0));
        assert_eq!(node.members(), members);
        heap.kept_bytes as f64 / members as f64
    };
    let mut node = P::new(implementation, members, Mode::Respond, DATAGRAM_CAPACITY);
    let mut kept_bytes = 0;
    let mut one_by_one = 0.0;
    let mut worst = (0.0, 0);
    for known in 1..=members {
        kept_bytes += measure(|| node.restore(&[Id::new(known)], 0)).1.kept_bytes;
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
        footprint::<Ours>(Implementation::Ours, members),
        footprint::<Ours>(Implementation::Foca2, members),
        footprint::<Published>(Implementation::Published, members),
    ];

    let exactly = |bytes: f64| format!("{bytes:.1}");
    let row = |what: &str, figure: fn(&Footprint) -> f64| {
        let name = format!("{what}, N={}", thousands(members as u64));
        let figures = figures.each_ref().map(figure);
        cells(&[name], figures.map(exactly))
    };

    let mut table = table(&["bytes of heap per member"]);
    table.row(row("quiet, added one by one", |footprint| {
        footprint.one_by_one
    }));
    table.row(row("quiet, restored at once", |footprint| footprint.quiet));

    let name = format!("quiet, one by one, worst of all N from {MEMBERS_MIN} on");
    let worst = figures.each_ref().map(|footprint| {
        let (bytes, members) = footprint.worst;
        format!("{} (N={})", exactly(bytes), thousands(members as u64))
    });
    table.row(cells(&[name], worst));

    table.row(row("all in the backlog, merged at once", |footprint| {
        footprint.backlog
    }));
    table.finish()
}

/// Number of warm-up runs before allocations are counted, so that all buffers reach their final
/// size.
const WARM_UP_RUNS: u64 = 300;
const COUNTED_RUNS: u64 = 200;

/// Workloads that must not allocate in steady state.
const ROWS: [Work; 5] = [
    Work::Ping,
    Work::KnownUpdates,
    Work::AppliedUpdates,
    Work::GossipRound,
    Work::Announce,
];

/// Cluster size at which allocations are counted. The benchmark case with string addresses uses
/// `NAMED_MEMBERS` instead.
const MEMBERS: usize = 1_000;
const NAMED_MEMBERS: usize = 10_000;

/// Number of members, spread evenly over the cluster, that send a `Ping` in the benchmark case
/// whose addresses are strings.
const SENDERS: usize = 50;

pub(super) fn allocations_section(effort: Effort, rows: &Rows) -> String {
    let mut table = table(&["allocations per run", "N"]);
    let mut row = |name: &str, members: usize, figures: [f64; 3]| {
        let names = [name.to_owned(), thousands(members as u64)];
        table.row(cells(&names, figures.map(digits)));
    };
    for work in ROWS.into_iter().filter(|work| rows.matches(*work)) {
        eprintln!("allocations: {}", work.as_str());
        let figures = Implementation::FOCA.map(|implementation| allocations(work, implementation));
        row(work.as_str(), MEMBERS, figures);
    }
    if rows.matches(Work::Ping) {
        eprintln!("allocations: addresses that are strings");
        let members = NAMED_MEMBERS.min(effort.members_max());
        let figures = [
            named_ping_allocations::<Ours<_>>(Implementation::Ours, members),
            named_ping_allocations::<Ours<_>>(Implementation::Foca2, members),
            named_ping_allocations::<Published<_>>(Implementation::Published, members),
        ];
        let name = "`Ping` to `Ack`, addresses are `String`s";
        row(name, members, figures);
    }
    table.finish()
}

fn allocations(work: Work, implementation: Implementation) -> f64 {
    let mut workload = work.prepare(implementation, MEMBERS);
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

/// Returns the allocations per `Ping` with string addresses, after one warm-up `Ping` per sender.
fn named_ping_allocations<P: BenchNode<StringId>>(
    implementation: Implementation,
    members: usize,
) -> f64 {
    let mut node = P::new(implementation, members, Mode::Respond, DATAGRAM_CAPACITY);
    node.restore(&others(members), 0);
    let senders = (1..=members).step_by(members.div_ceil(SENDERS));
    let ping = |n| node.write(StringId::numbered(n), Message::Ping { number: 7 }, &[]);
    let pings: Vec<Vec<u8>> = senders.map(ping).collect();
    let respond_to_all = |node: &mut P| pings.iter().for_each(|ping| node.receive(ping));
    respond_to_all(&mut node);
    let before = node.sent().total().datagrams;
    let ((), heap) = measure(|| respond_to_all(&mut node));
    assert_eq!(node.sent().total().datagrams - before, pings.len() as u64);
    heap.allocations as f64 / pings.len() as f64
}

/// Creates a table with the given leading columns, and one column per `foca` implementation.
fn table(headers: &[&str]) -> Table {
    let figures = Implementation::FOCA.map(Implementation::as_str);
    Table::new([headers, &figures].concat())
}

fn cells(names: &[String], figures: [String; 3]) -> Vec<String> {
    [names, &figures].concat()
}
