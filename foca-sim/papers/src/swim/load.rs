//! SWIM figure 2: the message load per member in an idle group.

use std::cell::RefCell;
use std::rc::Rc;

use super::setup::{PERIOD, config};
use crate::cluster::{Cluster, Id, number, short_link};
use crate::sample::Sample;
use crate::{Experiment, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "swim-load",
    has_plot: false,
    summary: "SWIM figure 2: datagrams sent per member and period in an idle group",
    table,
};

/// Group size and mean datagrams sent per member and period, read from the vector graphics of
/// figure 2.
const FIGURE_2: [(usize, f64); 8] = [
    (5, 2.080),
    (13, 2.112),
    (21, 2.101),
    (28, 2.000),
    (36, 2.021),
    (44, 1.979),
    (51, 2.128),
    (55, 1.981),
];

/// Expected datagrams per member and period: one `Ping` and one `Ack` (section 5.1).
const PUBLISHED_DATAGRAMS: f64 = 2.0;

/// Tolerance for the mean number of datagrams per period. It allows for a probe that is sent at the
/// end of one period and acked in the next.
const TOLERANCE: Tolerance = Tolerance::Relative(0.01);

/// Fraction of periods in which a member of a group of 28 sends fewer than 5 datagrams. Section 5.1
/// gives it to two digits.
const PUBLISHED_SHARE_BELOW_FIVE: f64 = 0.99;

/// Tolerance for the fraction of periods in which a member sends fewer than 5 datagrams. It is the
/// rounding error of the published fraction, plus 1 % for sampling error, because the paper
/// measured only 40 periods of 28 members.
const SHARE_TOLERANCE: Tolerance = Tolerance::Absolute(0.015);

/// Number of periods measured in the paper.
const PERIODS: u32 = 40;

/// The group size for which the paper gives the distribution of the load.
const DISTRIBUTION_MEMBERS: usize = 28;

fn table(run: &Run<'_>) -> Table {
    let seeds = run.pick(1, 20, 200);
    let mut rows = Vec::new();
    let mut below = Sample::default();
    for (members, published) in FIGURE_2 {
        let label = format!("idle groups of {members}");
        let counts = run.seeds(&label, seeds, |seed| sent(seed, members));
        let counts = counts.into_iter().flatten();
        if members == DISTRIBUTION_MEMBERS {
            let is_below = |count| f64::from(u8::from(count < 5.0));
            below = counts.clone().map(is_below).collect();
        }

        let label = format!("sent per member and period, N = {members}");
        let mean = counts.collect::<Sample>().mean();
        let row = Row::new(label, PUBLISHED_DATAGRAMS, mean).within(TOLERANCE);
        rows.push(row.detail(format!("figure 2 shows {published:.3}")));
    }

    rows.push(
        Row::new(
            "share of periods with fewer than 5 sent, N = 28",
            PUBLISHED_SHARE_BELOW_FIVE,
            below.mean(),
        )
        .within(SHARE_TOLERANCE)
        .detail(format!("{} member periods", below.len())),
    );

    Table {
        name: EXPERIMENT.name,
        plot: None,
        source: "SWIM (DSN 2002), figure 2 and section 5.1",
        setup: format!(
            "No loss, no crash, no gossip; T' = 2 s, K = 1, {PERIODS} periods, {seeds} runs per size"
        ),
        rows,
        notes: Vec::new(),
    }
}

/// Returns the number of datagrams sent by each member in each period.
fn sent(seed: u64, members: usize) -> Vec<f64> {
    let mut cluster = Cluster::new(seed, members, short_link(), |_| config(members));
    // Wait until all members have started probing.
    cluster.warm_up(PERIOD * 2, PERIOD);
    let start = cluster.network.now();
    let counts = Rc::new(RefCell::new(vec![0_u32; members * PERIODS as usize]));
    let shared = Rc::clone(&counts);
    cluster.network.tap(move |now, from: &Id, _, _| {
        let period = now.duration_since(start).as_micros() / PERIOD.as_micros();
        // The run's last instant falls into an extra period, which is ignored.
        if let Some(count) = shared
            .borrow_mut()
            .get_mut(period as usize * members + number(from))
        {
            *count += 1;
        }
    });
    cluster.network.run_for(PERIOD * PERIODS);
    let counts = counts.take();
    counts.into_iter().map(f64::from).collect()
}
