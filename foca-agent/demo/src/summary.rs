//! The summary printed at the end of the demo.

use std::time::Duration;

use crate::timeline::{Timeline, format_duration};

/// Renders the summary. `sent_per_s` is the datagram rate of one member while the cluster was idle.
pub(crate) fn summary(timeline: &Timeline, sent_per_s: f64) -> Vec<String> {
    let times = timeline.times;
    let victim = timeline.victim + 1;
    let leaver = timeline.leaver + 1;
    let timed = |what: &str, time: Option<Duration>, meaning: String| {
        let time = time.map_or_else(|| "not seen".to_owned(), format_duration);
        format!("  {what:<20} {time:>8}   {meaning}")
    };

    vec![
        format!("Summary of {} members on this host:", timeline.members),
        timed(
            "join complete after",
            times.joined,
            "every member lists all members".to_owned(),
        ),
        timed(
            "suspected after",
            times.suspected,
            format!("first suspicion of the killed member {victim}"),
        ),
        timed(
            "down after",
            times.down,
            format!("all members list member {victim} as down"),
        ),
        timed(
            "back after",
            times.back,
            format!("all members list member {victim} again"),
        ),
        timed(
            "left after",
            times.left,
            format!("all members list member {leaver} as left"),
        ),
        format!(
            "  {:<20} {:>8}   suspicions of members that were running",
            "false alarms", timeline.false_alarms
        ),
        format!(
            "  {:<20} {sent_per_s:>6.1}/s   datagrams sent per member while idle",
            "messages"
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_a_short_line_for_each_step() {
        let mut timeline = Timeline::new(50);
        let lines = summary(&timeline, 123.4).join("\n");
        assert_eq!(lines.matches("not seen").count(), 5, "{lines}");
        timeline.times.down = Some(Duration::from_millis(1_234));
        let lines = summary(&timeline, 123.4);
        assert!(
            lines
                .iter()
                .any(|line| line.contains("down after") && line.contains("1.23 s")),
            "{lines:#?}"
        );
        for line in lines {
            assert!(line.len() <= 80, "{line}");
        }
    }
}
