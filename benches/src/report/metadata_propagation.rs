//! Report section on metadata propagation.

use std::time::Duration;

use super::Effort;
use super::table::{Table, digits, thousands};
use crate::metadata::{Changes, Results, ours, start};

pub(super) fn section(effort: Effort) -> String {
    let sizes: &[usize] = match effort {
        Effort::Short => &[20],
        Effort::Full => &[10, 100, 200, 1_000],
    };
    let mut table = Table::new([
        "members",
        "changes",
        "implementation",
        "bytes per member and second",
        "99 % know a change after",
        "a new member knows all after",
        "suspected",
    ]);

    for nodes in sizes {
        let few = ours(*nodes, Changes::Few);
        table.row(cells(*nodes, "1 % a second", "ours", &few));
        #[cfg(feature = "peers")]
        {
            let results = crate::chitchat_adapter::chitchat(*nodes);
            let name = "chitchat 0.13";
            table.row(cells(*nodes, "1 % a second", name, &results));
        }

        let all = ours(*nodes, Changes::All);
        table.row(cells(*nodes, "all every second", "ours", &all));
    }

    format!("{}\n\n{}", table.finish(), starts(sizes))
}

/// Returns the table of cold starts, in which all members start simultaneously.
fn starts(sizes: &[usize]) -> String {
    let mut table = Table::new([
        "start together",
        "bytes of metadata each",
        "datagrams per member in 10 s",
        "bytes per member in 10 s",
        "all know all after",
    ]);
    for nodes in sizes.iter().filter(|nodes| **nodes <= 200) {
        for value_bytes in [0, 20] {
            let start = start(*nodes, value_bytes);
            table.row(vec![
                thousands(*nodes as u64),
                value_bytes.to_string(),
                digits(start.datagrams),
                digits(start.bytes),
                seconds(start.known_after),
            ]);
        }
    }
    table.finish()
}

pub(super) fn seconds(time: Option<Duration>) -> String {
    time.map_or_else(
        || "–".to_owned(),
        |time| format!("{:.2} s", time.as_secs_f64()),
    )
}

fn cells(nodes: usize, changes: &str, whose: &str, figures: &Results) -> Vec<String> {
    vec![
        thousands(nodes as u64),
        changes.to_owned(),
        whose.to_owned(),
        digits(figures.bytes_per_second),
        seconds(figures.known_after),
        seconds(figures.joined_after),
        match whose {
            "ours" => figures.suspected.to_string(),
            _ => "–".to_owned(),
        },
    ]
}
