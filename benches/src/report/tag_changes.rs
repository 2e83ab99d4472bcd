//! Report section on changing one tag of many.

use std::num::NonZeroU32;
use std::time::Duration;

use foca_runtime::metadata::MetaSettings;

use super::Effort;
use super::metadata_propagation::seconds;
use super::table::{Table, digits, judge, thousands};
use crate::tag_changes::{Cost, Workload, ours};

/// Members, tags of each, changes a second, and the targets for IP bytes per member and second and
/// for the longest time until a peer has a change, in seconds.
const ROWS: [(usize, u64, usize, u64, u64); 4] = [
    (3, 500, 3, 1_900, 2),
    (10, 100, 10, 4_500, 2),
    (100, 3, 100, 25_000, 2),
    (1_000, 3, 10, 5_750, 3),
];

/// A cluster size, and the `spread_bytes_per_second` at which its tags are about as stale as
/// chitchat's.
const EQUALLY_STALE: (usize, NonZeroU32) = (100, NonZeroU32::new(6_000).unwrap());

pub(super) fn section(effort: Effort) -> String {
    let rows = match effort {
        Effort::Short => &ROWS[..2],
        Effort::Full => &ROWS,
    };
    let mut table = Table::new([
        "members",
        "tags each",
        "changes a second",
        "implementation",
        "IP bytes per member and second",
        "median staleness",
        "worst",
        "goal",
        "",
    ]);

    for &(members, tags, changes_per_second, bytes, worst_seconds) in rows {
        let workload = Workload {
            members,
            tags,
            changes_per_second,
        };
        let cost = ours(workload, &MetaSettings::default());
        let is_cheap = cost.bytes_per_second <= bytes as f64;
        let worst_max = Duration::from_secs(worst_seconds);
        let is_fresh = cost.worst.is_some_and(|worst| worst <= worst_max);
        let goals = [
            (thousands(bytes), Some(is_cheap)),
            (format!("{worst_seconds} s"), Some(is_fresh)),
        ];
        table.row(cells(workload, "ours", cost, judge(goals)));

        if members == EQUALLY_STALE.0 {
            let mut settings = MetaSettings::default();
            settings.spread_bytes_per_second = EQUALLY_STALE.1;
            let cost = ours(workload, &settings);
            table.row(cells(workload, "ours, limited", cost, judge([])));
        }

        #[cfg(feature = "peers")]
        {
            let cost = crate::chitchat_adapter::tag_changes(workload);
            table.row(cells(workload, "chitchat 0.13", cost, judge([])));
        }
    }
    table.finish()
}

fn cells(workload: Workload, whose: &str, cost: Cost, [goal, met]: [String; 2]) -> Vec<String> {
    vec![
        thousands(workload.members as u64),
        workload.tags.to_string(),
        workload.changes_per_second.to_string(),
        whose.to_owned(),
        digits(cost.bytes_per_second),
        seconds(cost.median),
        seconds(cost.worst),
        goal,
        met,
    ]
}
