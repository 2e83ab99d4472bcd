//! Report section on changing one tag of many.

use std::num::NonZeroU32;

use foca_runtime::metadata::MetaSettings;

use super::Effort;
use super::metadata_propagation::seconds;
use super::table::{Table, digits, thousands};
use crate::tag_changes::{Cost, Workload, ours};

/// Members, tags of each, and changes a second.
const ROWS: [(usize, u64, usize); 4] = [(3, 500, 3), (10, 100, 10), (100, 3, 100), (1_000, 3, 10)];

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
    ]);

    for &(members, tags, changes_per_second) in rows {
        let workload = Workload {
            members,
            tags,
            changes_per_second,
        };
        let cost = ours(workload, &MetaSettings::default());
        table.row(cells(workload, "ours", cost));

        if members == EQUALLY_STALE.0 {
            let mut settings = MetaSettings::default();
            settings.spread_bytes_per_second = EQUALLY_STALE.1;
            let cost = ours(workload, &settings);
            table.row(cells(workload, "ours, limited", cost));
        }

        #[cfg(feature = "peers")]
        {
            let cost = crate::chitchat_adapter::tag_changes(workload);
            table.row(cells(workload, "chitchat 0.13", cost));
        }
    }
    table.finish()
}

fn cells(workload: Workload, whose: &str, cost: Cost) -> Vec<String> {
    vec![
        thousands(workload.members as u64),
        workload.tags.to_string(),
        workload.changes_per_second.to_string(),
        whose.to_owned(),
        digits(cost.bytes_per_second),
        seconds(cost.median),
        seconds(cost.worst),
    ]
}
