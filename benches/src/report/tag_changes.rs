//! Report section on changing one tag of many.

use std::time::Duration;

use super::Effort;
use super::metadata_propagation::seconds;
use super::table::{Table, digits, judge, thousands};
use crate::tag_changes::{Cost, Workload, ours};

/// Members, tags of each, changes a second, and the target for IP bytes per member and second.
const ROWS: [(usize, u64, usize, Option<u64>); 4] = [
    (3, 500, 3, Some(1_900)),
    (10, 100, 10, Some(4_500)),
    (100, 3, 100, Some(25_000)),
    (1_000, 3, 10, None),
];

/// Target for the longest time until a peer has a change, in the rows with a target for bytes.
const GOAL_WORST: Duration = Duration::from_secs(2);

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
    for &(members, tags, changes_per_second, goal) in rows {
        let workload = Workload {
            members,
            tags,
            changes_per_second,
        };
        let cost = ours(workload);
        let goals = goal.into_iter().flat_map(|bytes| {
            let is_fresh = cost.worst.is_some_and(|worst| worst <= GOAL_WORST);
            [
                (
                    thousands(bytes),
                    Some(cost.bytes_per_second <= bytes as f64),
                ),
                ("2 s".to_owned(), Some(is_fresh)),
            ]
        });
        table.row(cells(workload, "ours", cost, judge(goals)));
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
