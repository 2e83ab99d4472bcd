//! Time to seal and to open a datagram.

use super::Effort;
use super::table::{Table, digits, factor, judge, thousands, time};
use super::sampler::in_turns;
use crate::workload::{Enveloping, Workload};

/// Lengths of payloads: of a `Ping`, and of a full datagram.
const PAYLOADS: [usize; 2] = [64, 1_200];

/// Goal for the shorter one, in seconds.
const GOAL: f64 = 2.5e-6;

pub(super) fn section(effort: Effort) -> String {
    let mut table = Table::new([
        "envelope",
        "payload",
        "checksum",
        "sealed",
        "sealed / checksum",
        "goal",
        "",
    ]);
    for payload in PAYLOADS {
        for opens in [false, true] {
            eprintln!("envelopes: {payload} bytes");
            let mut workloads = [false, true].map(|is_sealed| {
                Box::new(Enveloping::new(is_sealed, opens, payload)) as Box<dyn Workload>
            });
            let medians = in_turns(&mut workloads, effort.patience());
            let (checked, sealed) = (medians[0], medians[1]);
            let goal = format!("at most {} µs", digits(GOAL * 1e6));
            let goal = (payload == PAYLOADS[0]).then_some((goal, Some(sealed <= GOAL)));
            let [goal, met] = judge(goal);
            table.row([
                if opens { "open" } else { "seal" }.to_owned(),
                format!("{} B", thousands(payload as u64)),
                time(checked),
                time(sealed),
                factor(sealed / checked),
                goal,
                met,
            ]);
        }
    }
    table.finish()
}
