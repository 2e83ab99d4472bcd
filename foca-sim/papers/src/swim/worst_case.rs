//! SWIM section 4.3: the worst-case interval between two probes of the same member.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use foca_core::Instant;

use super::setup::{PERIOD, config, periods};
use crate::cluster::{Cluster, Id, id, short_link};
use crate::{Experiment, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "swim-worst-case",
    has_plot: false,
    summary: "SWIM section 4.3: longest time between two probes of a member",
    table,
};

/// Lengths of the probe list to test, each with a number of passes over the list that is enough to
/// observe the longest possible gap between two probes of one member. That gap occurs when a member
/// is probed first in one pass and last in the next, which has probability 1/n² for a list of n
/// members.
const LISTS: [(usize, u32); 3] = [(3, 1_000), (7, 4_000), (19, 8_000)];

fn table(run: &Run<'_>) -> Table {
    let factor = run.pick(1, 1, 5) as u32;
    let lists = if run.pick(2, 3, 3) == 2 {
        &LISTS[..2]
    } else {
        &LISTS[..]
    };
    let gaps = run.each("rounds of probes", lists, |(list, rounds)| {
        longest_gap_periods(*list, rounds * factor)
    });
    let row = |((list, rounds), gap): (&(usize, u32), f64)| {
        Row::new(
            format!("list of {list}, 2n - 1"),
            (2 * list - 1) as f64,
            gap,
        )
        .within(Tolerance::Absolute(WHOLE_PERIODS))
        .digits(2)
        .detail(format!("longest of {} rounds", rounds * factor))
    };
    Table {
        name: EXPERIMENT.name,
        plot: None,
        source: "SWIM (DSN 2002), section 4.3",
        setup: "One member probes n peers that only ack; T' = 2 s, no membership changes"
            .to_owned(),
        rows: lists.iter().zip(gaps).map(row).collect(),
        notes: vec!["The longest interval must equal the bound exactly.".to_owned()],
    }
}

/// Tolerance in protocol periods. It is nearly zero because pings are exactly one period apart, so
/// every interval is a whole number of periods.
const WHOLE_PERIODS: f64 = 0.001;

/// Returns the longest interval in periods between two probes of the same member by one observer.
fn longest_gap_periods(list: usize, rounds: u32) -> f64 {
    let members = list + 1;
    let quiet = config(members).with(|settings| {
        settings.probe_period = NEVER;
        // Acks are rate-limited per period, and this period never ends.
        settings.replies_max = REPLIES_MAX;
    });
    let quiet = quiet.unwrap_or_else(|error| unreachable!("invalid configuration: {error}"));
    let observer = id(0);
    let active = config(members);
    let pick = |number| {
        if number == 0 {
            active.clone()
        } else {
            quiet.clone()
        }
    };
    let mut cluster = Cluster::new(list as u64, members, short_link(), pick);
    let watch = Rc::new(RefCell::new(Gaps::new(members)));
    let shared = Rc::clone(&watch);
    cluster.network.tap(move |now, from: &Id, to: &Id, _| {
        // Only the observer probes, so all its datagrams are pings.
        if *from == observer {
            shared.borrow_mut().probed(now, crate::cluster::number(to));
        }
    });
    cluster.network.run_for(PERIOD * rounds * list as u32);
    let longest = watch.borrow().longest;
    periods(longest)
}

/// The highest allowed limit on replies per probe period. It exceeds the number of pings that any
/// member receives in a run, so no ack is rate-limited.
const REPLIES_MAX: u16 = 60_000;

/// A probe period longer than any run, which disables probing.
const NEVER: Duration = Duration::from_secs(1 << 40);

/// Tracks when each member was last probed, and the longest interval between probes of one member.
struct Gaps {
    last: Vec<Option<Instant>>,
    longest: Duration,
}

impl Gaps {
    fn new(members: usize) -> Self {
        Self {
            last: vec![None; members],
            longest: Duration::ZERO,
        }
    }

    fn probed(&mut self, now: Instant, member: usize) {
        if let Some(before) = self.last[member].replace(now) {
            self.longest = self.longest.max(now.duration_since(before));
        }
    }
}
