//! Layout of one frame of the demo for a given terminal size.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::row::{PeerState, ProcessState, Row};
use crate::style::{Line, Style};
use crate::timeline::{Step, Timeline, format_duration};

/// Width in columns of the widest frame, that of a demo with fifty members. A narrower terminal
/// truncates its lines.
const COLUMNS_WANTED: usize = 80;

/// Width of a table row before the per-member state columns.
const LEAD_COLUMNS: usize = 30;

/// Maximum number of recent events shown.
const EVENTS_MAX: usize = 8;

/// Minimum number of recent events shown. The table shrinks to make room for them.
const EVENTS_MIN: usize = 3;

/// Renders the frame in at most `height` lines.
pub(crate) fn render(timeline: &Timeline, rows: &[Row], height: usize) -> Vec<Line> {
    let mut lines = vec![title(timeline)];
    lines.extend(Step::ALL.map(|step| step_line(timeline, step)));
    let taken = lines.len() + TABLE_EXTRA_LINES + 2;
    let room = height.saturating_sub(taken + EVENTS_MIN).max(1);
    lines.push(Line::default());
    lines.extend(table(timeline, rows, room));
    lines.push(Line::default());
    let events = height.saturating_sub(lines.len()).clamp(1, EVENTS_MAX);
    let mut latest: Vec<Line> = timeline.latest(events).map(Line::plain).collect();
    // A constant height keeps the frame from jumping.
    latest.resize_with(events, Line::default);
    lines.extend(latest);
    lines.truncate(height.max(1));
    lines
}

/// Number of table lines that are not member rows: the header, the legend and the count of omitted
/// rows.
const TABLE_EXTRA_LINES: usize = 3;

/// Renders the table of members and their views, with at most `rows_max` member rows.
pub(crate) fn table(timeline: &Timeline, rows: &[Row], rows_max: usize) -> Vec<Line> {
    let shown = select_rows(timeline, rows, rows_max);
    let mut lines = vec![head(rows.len())];
    lines.extend(shown.iter().map(|row| member_line(row, rows.len())));
    let hidden = rows.len() - shown.len();
    if hidden > 0 {
        lines.push(Line::default().and(Style::Faint, format!("   ... and {hidden} more")));
    }
    lines.push(legend());
    lines
}

/// Selects at most `rows_max` rows to show. The member that the demo kills and the one that leaves
/// have priority, then the lowest member numbers.
fn select_rows<'a>(timeline: &Timeline, rows: &'a [Row], rows_max: usize) -> Vec<&'a Row> {
    let priority = [timeline.victim, timeline.leaver];
    let others = (0..rows.len()).filter(|index| !priority.contains(index));
    let shown: BTreeSet<usize> = priority.into_iter().chain(others).take(rows_max).collect();
    shown.iter().filter_map(|index| rows.get(*index)).collect()
}

/// Returns the title of the demo.
pub(crate) fn heading(timeline: &Timeline) -> String {
    format!(
        "foca demo: {} members in one process, UDP on 127.0.0.1",
        timeline.members
    )
}

fn title(timeline: &Timeline) -> Line {
    let text = heading(timeline);
    let elapsed = format!("{:.1} s", timeline.elapsed().as_secs_f64());
    let room = COLUMNS_WANTED - 1 - text.len();
    Line::default()
        .and(Style::Strong, text)
        .and(Style::Plain, format!("{elapsed:>room$}"))
}

/// Returns the caption of a demo step, such as `member 5 is killed`.
pub(crate) fn action(timeline: &Timeline, step: Step) -> String {
    let victim = timeline.victim + 1;
    let leaver = timeline.leaver + 1;
    match step {
        Step::Join => "all join through member 1".to_owned(),
        Step::Kill => format!("member {victim} is killed"),
        Step::Restart => format!("member {victim} starts again"),
        Step::Leave => format!("member {leaver} leaves gracefully"),
    }
}

/// Returns the times measured in a demo step as text, such as `back after 12 ms`, or an empty
/// string if there are none yet.
pub(crate) fn outcome(timeline: &Timeline, step: Step) -> String {
    let format_time = |what: &str, time: Option<Duration>| {
        time.map(|time| format!("{what} after {}", format_duration(time)))
    };
    let times = timeline.times;
    let parts = match step {
        Step::Join => [format_time("complete", times.joined), None],
        Step::Kill => [
            format_time("suspected", times.suspected),
            format_time("down", times.down),
        ],
        Step::Restart => [format_time("back", times.back), None],
        Step::Leave => [format_time("known as left", times.left), None],
    };
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn step_line(timeline: &Timeline, step: Step) -> Line {
    let style = match (step as usize).cmp(&(timeline.step as usize)) {
        std::cmp::Ordering::Less => Style::Plain,
        std::cmp::Ordering::Equal => Style::Strong,
        std::cmp::Ordering::Greater => Style::Faint,
    };
    Line::default()
        .and(
            style,
            format!(" {}. {:<29}", step as usize + 1, action(timeline, step)),
        )
        .and(Style::Good, outcome(timeline, step))
}

/// Returns the separator of the state columns: a space if the table has room for it.
const fn gap(members: usize) -> &'static str {
    if LEAD_COLUMNS + 2 * members <= COLUMNS_WANTED {
        " "
    } else {
        ""
    }
}

fn head(members: usize) -> Line {
    let lead = format!(
        "{:>3} {:>5} {} {:>6} {:>5} {:>4}",
        "#", "port", "z", "active", "out/s", "in/s"
    );
    let gap = gap(members);
    let units: String = (1..=members)
        .map(|number| format!("{}{gap}", number % 10))
        .collect();
    Line::default().and(Style::Faint, format!("{lead:<LEAD_COLUMNS$}{units}"))
}

fn member_line(row: &Row, members: usize) -> Line {
    let zone = row.zone.unwrap_or('.');
    let name = format!("{:>3} {:>5} {zone} ", row.number, row.port);
    match row.process {
        ProcessState::Killed => Line::plain(name).and(Style::Bad, " killed"),
        ProcessState::Left => Line::plain(name).and(Style::Gone, "   left"),
        ProcessState::Running => {
            let numbers = format!(
                "{:>6} {:>5} {:>4}",
                format!("{}/{members}", row.active),
                rounded(row.sent_per_s),
                rounded(row.received_per_s)
            );
            let line = Line::plain(format!("{:<LEAD_COLUMNS$}", name + &numbers));
            row.peer_states.iter().fold(line, |line, peer_state| {
                let (style, glyph) = drawn(*peer_state);
                line.and(style, format!("{glyph}{}", gap(members)))
            })
        }
    }
}

fn rounded(per_s: Option<f64>) -> String {
    per_s.map_or_else(|| "-".to_owned(), |per_s| format!("{per_s:.0}"))
}

const fn drawn(peer_state: PeerState) -> (Style, char) {
    match peer_state {
        PeerState::Itself => (Style::Faint, '*'),
        PeerState::Unknown => (Style::Faint, '.'),
        PeerState::Up => (Style::Good, 'o'),
        PeerState::Suspect => (Style::Warning, '?'),
        PeerState::Down => (Style::Bad, 'x'),
        PeerState::Left => (Style::Gone, 'L'),
    }
}

fn legend() -> Line {
    let peer_states = [
        (PeerState::Up, "up"),
        (PeerState::Suspect, "suspect"),
        (PeerState::Down, "down"),
        (PeerState::Left, "left"),
        (PeerState::Unknown, "unknown"),
        (PeerState::Itself, "itself"),
    ];
    let line = Line::default().and(Style::Faint, "  z: zone; its view: ");
    peer_states
        .into_iter()
        .fold(line, |line, (peer_state, name)| {
            let (style, glyph) = drawn(peer_state);
            line.and(style, glyph)
                .and(Style::Faint, format!(" {name}  "))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::style::Colours;

    fn rows(members: usize) -> Vec<Row> {
        let row = |index: usize| Row {
            number: index + 1,
            port: 65_535,
            zone: Some('a'),
            process: ProcessState::Running,
            active: members,
            sent_per_s: Some(999.0),
            received_per_s: None,
            peer_states: (0..members)
                .map(|subject| {
                    if subject == index {
                        PeerState::Itself
                    } else {
                        PeerState::Up
                    }
                })
                .collect(),
        };
        (0..members).map(row).collect()
    }

    fn text(lines: &[Line]) -> Vec<String> {
        lines
            .iter()
            .map(|line| line.render(usize::MAX, Colours::Hidden))
            .collect()
    }

    fn timeline(members: usize) -> Timeline {
        let mut timeline = Timeline::new(members);
        timeline.step = Step::Leave;
        let time = Some(Duration::from_millis(12_345));
        timeline.times.joined = time;
        timeline.times.suspected = time;
        timeline.times.down = time;
        timeline.times.back = time;
        timeline.times.left = time;
        for _ in 0..20 {
            timeline.log("member 50 sees member 49 suspect");
        }
        timeline
    }

    #[test]
    fn frames_fit_80_columns_and_their_height() {
        for members in 2..=50 {
            for height in [1, 5, 12, 23, 24, 40, 100] {
                let lines = text(&render(&timeline(members), &rows(members), height));
                assert!(lines.len() <= height, "{members} members: {lines:#?}");
                for line in &lines {
                    assert!(line.len() <= 80, "{members} members: {line:?}");
                }
            }
        }
    }

    #[test]
    fn states_are_aligned_with_member_numbers() {
        for members in [5, 25, 26, 50] {
            let mut rows = rows(members);
            rows[0].peer_states[3] = PeerState::Suspect;
            let lines = text(&table(&timeline(members), &rows, usize::MAX));
            let column = lines[1].find('?').expect("a suspicion");
            assert_eq!(lines[0].as_bytes()[column], b'4', "{lines:#?}");
            assert_eq!(lines[1].matches('o').count(), members - 2);
        }
    }

    #[test]
    fn short_frames_show_the_affected_members() {
        let lines = text(&table(&timeline(50), &rows(50), 4)).join("\n");
        for number in [" 1 ", " 2 ", "49 ", "50 "] {
            assert!(lines.contains(&format!("{number}65535")), "{lines}");
        }
        assert!(lines.contains("and 46 more"), "{lines}");
    }

    #[test]
    fn stopped_members_show_no_view() {
        let mut rows = rows(3);
        rows[1].process = ProcessState::Left;
        rows[2].process = ProcessState::Killed;
        let lines = text(&table(&timeline(3), &rows, 3));
        assert!(
            lines[2].ends_with("left") && lines[3].ends_with("killed"),
            "{lines:#?}"
        );
    }
}
