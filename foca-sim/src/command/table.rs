//! Plain-text table output.

pub(crate) use foca_sim::report::number;
use foca_sim::scenario::Scenario;

/// Explains the terms in the tables, one on each line. The HTML report has the same text.
const LEGEND: &str = include_str!("../report/legend.txt");

/// The width of a standard terminal.
const COLUMNS: usize = 80;

/// Prints rows with equally many cells, the first column left-aligned and the others right-aligned.
pub(crate) fn print<R: AsRef<[String]>>(rows: &[R]) {
    let columns = rows.iter().map(|row| row.as_ref().len()).max().unwrap_or(0);
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.as_ref().get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    for row in rows {
        let cells = row.as_ref().iter().zip(&widths).enumerate();
        let line: Vec<String> = cells
            .map(|(column, (cell, width))| match column {
                0 => format!("{cell:<width$}"),
                _ => format!("{cell:>width$}"),
            })
            .collect();
        println!("{}", line.join("  ").trim_end());
    }
}

/// Prints a blank line, and explains the terms that appear in the first column of `rows`.
pub(crate) fn print_legend<R: AsRef<[String]>>(rows: &[R]) {
    println!();
    for line in LEGEND.lines() {
        let term = line.split('"').nth(1).unwrap_or(line).to_lowercase();
        if rows.iter().any(|row| row.as_ref()[0].contains(&term)) {
            println!("{line}");
        }
    }
}

/// Prints a blank line, and then `text` as a paragraph that fits a standard terminal.
pub(crate) fn print_note(text: &str) {
    let mut line = String::new();
    println!();
    for word in text.split_whitespace() {
        if line.len() + word.len() > COLUMNS {
            println!("{}", std::mem::take(&mut line).trim_end());
        }
        line.extend([word, " "]);
    }
    println!("{}", line.trim_end());
}

/// Returns the name of the preset in effect.
pub(crate) fn preset(scenario: &Scenario) -> String {
    // `fast` is stored as `lan` with this setting.
    let fast = scenario
        .settings
        .get("preset")
        .and_then(toml::Value::as_str);
    fast.map_or_else(
        || format!("{:?}", scenario.preset).to_lowercase(),
        str::to_owned,
    )
}

/// Formats a count and its noun, such as `1 run` or `2 runs`.
pub(crate) fn counted(count: u64, what: &str) -> String {
    match count {
        1 => format!("1 {what}"),
        _ => format!("{count} {what}s"),
    }
}
