//! Report section on metadata propagation.

use std::time::Duration;

use super::Effort;
use super::table::{Table, digits, judge, thousands};
use crate::metadata::{Changes, Results, ours, start};

/// Performance targets for a cluster of 1,000 members: bytes sent per member and second, time for a
/// metadata change to spread, and time for a new member to learn all metadata.
const GOAL_BYTES: f64 = 6_000.0;
const GOAL_KNOWN: Duration = Duration::from_secs(1);
const GOAL_JOINED: Duration = Duration::from_secs(2);

/// Target for the bytes sent per member and second while every member changes its metadata each
/// second. It is the default rate limit `spread_bytes_per_second`, plus a quarter for traffic that
/// the limit does not count exactly.
const GOAL_BYTES_ALL: f64 = 32_768.0 * 1.25;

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
        "goal",
        "",
    ]);

    for nodes in sizes {
        let few = ours(*nodes, Changes::Few);
        table.row(cells(
            *nodes,
            "1 % a second",
            "ours",
            &few,
            few_goal(*nodes, &few),
        ));
        #[cfg(feature = "peers")]
        {
            let results = crate::chitchat_adapter::chitchat(*nodes);
            let name = "chitchat 0.13";
            table.row(cells(*nodes, "1 % a second", name, &results, judge([])));
        }

        let all = ours(*nodes, Changes::All);
        table.row(cells(
            *nodes,
            "all every second",
            "ours",
            &all,
            all_goal(*nodes, &all),
        ));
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

fn cells(
    nodes: usize,
    changes: &str,
    whose: &str,
    figures: &Results,
    [goal, met]: [String; 2],
) -> Vec<String> {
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
        goal,
        met,
    ]
}

fn few_goal(nodes: usize, figures: &Results) -> [String; 2] {
    let within = |time: Option<Duration>, goal| time.is_some_and(|time| time <= goal);
    let goals = [
        ("6,000", figures.bytes_per_second <= GOAL_BYTES),
        ("1 s", within(figures.known_after, GOAL_KNOWN)),
        ("2 s", within(figures.joined_after, GOAL_JOINED)),
    ];
    among_1_000(nodes, goals)
}

fn all_goal(nodes: usize, figures: &Results) -> [String; 2] {
    let goals = [
        ("40,960", figures.bytes_per_second <= GOAL_BYTES_ALL),
        ("none suspected", figures.suspected == 0),
    ];
    among_1_000(nodes, goals)
}

/// Returns the table cells that show the performance targets and whether they were met. They are
/// empty unless the cluster has 1,000 members, the only size with targets.
fn among_1_000<const N: usize>(nodes: usize, goals: [(&str, bool); N]) -> [String; 2] {
    let goals = goals.into_iter().filter(|_| nodes == 1_000);
    judge(goals.map(|(goal, is_met)| (goal.to_owned(), Some(is_met))))
}
