//! Result tables that compare measured values with published values.

use std::fmt::Write as _;

use serde::Serialize;

use super::plot::Plot;

/// The allowed difference between a measured and a published value.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Tolerance {
    /// The value is shown but not checked.
    Unjudged,
    /// The measured value may differ by this fraction of the published value.
    Relative(f64),
    /// The measured value may differ from the published value by this amount.
    Absolute(f64),
    /// The measured value must lie in this inclusive range.
    Band(f64, f64),
    /// The published value, which comes from a single run, must lie in this inclusive range, which
    /// is derived from the spread of our own runs.
    Spread(f64, f64),
}

/// The verdict of checking a [`Row`] against its tolerance.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
#[doc(alias("Verdict"))]
pub enum Judged {
    /// The row is within its tolerance.
    Holds,
    /// The row is outside its tolerance, or lacks a value that the tolerance needs.
    Fails,
    /// The row has no tolerance and is not checked.
    Unjudged,
}

/// A comparison of one measured value with its published counterpart.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    /// The name of the metric.
    #[doc(alias("name"))]
    pub what: String,
    /// The published value, if any.
    pub published: Option<f64>,
    /// The value measured by the simulator.
    #[doc(alias("measured"))]
    pub ours: f64,
    /// The allowed difference between the measured and the published value.
    pub tolerance: Tolerance,
    /// Number of decimal places to display.
    pub digits: usize,
    /// A note on the data behind the measured value, such as the sample size.
    pub detail: String,
}

/// The results of one experiment.
#[derive(Clone, Debug, Serialize)]
pub struct Table {
    /// The name of the experiment.
    pub name: &'static str,
    /// The citation: the paper and its table, figure or section.
    pub source: &'static str,
    /// A description of the setup, including how much of the published experiment was run.
    pub setup: String,
    /// One row per metric.
    pub rows: Vec<Row>,
    /// Assumptions made and differences from the paper.
    pub notes: Vec<String>,
    /// A chart of the results, if the experiment has one.
    #[serde(skip)]
    pub plot: Option<Plot>,
}

impl Row {
    /// Creates a row with no tolerance that displays three decimal places.
    pub fn new(what: impl Into<String>, published: impl Into<Option<f64>>, ours: f64) -> Self {
        Self {
            what: what.into(),
            published: published.into(),
            ours,
            tolerance: Tolerance::Unjudged,
            digits: 3,
            detail: String::new(),
        }
    }

    /// Creates a row of two integers that must be equal.
    pub(super) fn equal(what: impl Into<String>, published: f64, ours: f64) -> Self {
        let row = Self::new(what, published, ours).digits(0);
        row.within(Tolerance::Absolute(0.0))
    }

    /// Sets the tolerance.
    #[must_use]
    #[doc(alias("with_tolerance"))]
    pub const fn within(mut self, tolerance: Tolerance) -> Self {
        self.tolerance = tolerance;
        self
    }

    /// Sets the number of decimal places to display.
    #[must_use]
    pub const fn digits(mut self, digits: usize) -> Self {
        self.digits = digits;
        self
    }

    /// Sets the note on the data behind the measured value.
    #[must_use]
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = detail.into();
        self
    }

    /// Checks the measured value against the published value and the tolerance.
    #[must_use]
    #[doc(alias("check"))]
    pub fn judge(&self) -> Judged {
        let holds = match (self.tolerance, self.published) {
            (Tolerance::Unjudged, _) => return Judged::Unjudged,
            (Tolerance::Band(min, max), _) => (min..=max).contains(&self.ours),
            (Tolerance::Relative(part), Some(published)) => {
                (self.ours - published).abs() <= part * published.abs()
            }
            (Tolerance::Absolute(margin), Some(published)) => {
                (self.ours - published).abs() <= margin
            }
            (Tolerance::Spread(min, max), Some(published)) => (min..=max).contains(&published),
            // The remaining tolerances need a published value.
            (_, None) => false,
        };
        if holds { Judged::Holds } else { Judged::Fails }
    }

    fn cells(&self) -> [String; 6] {
        let digits = self.digits;
        let allowed = match self.tolerance {
            Tolerance::Unjudged => String::new(),
            Tolerance::Relative(part) => format!("± {:.1} %", 100.0 * part),
            Tolerance::Absolute(margin) => format!("± {margin:.digits$}"),
            Tolerance::Band(min, max) => format!("{min:.digits$} to {max:.digits$}"),
            Tolerance::Spread(min, max) => {
                format!("in our {min:.digits$} to {max:.digits$}")
            }
        };
        let judged = match self.judge() {
            Judged::Holds => "holds",
            Judged::Fails => "FAILS",
            Judged::Unjudged => "",
        };
        let published = self.published;
        [
            self.what.clone(),
            published.map_or_else(String::new, |figure| format!("{figure:.digits$}")),
            format!("{:.digits$}", self.ours),
            allowed,
            judged.to_owned(),
            self.detail.clone(),
        ]
    }
}

impl Table {
    /// Returns the rows that are outside their tolerance.
    pub fn failures(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| row.judge() == Judged::Fails)
    }

    /// Formats the table as aligned plain text.
    #[must_use]
    pub fn text(&self) -> String {
        let rows = self.cells();
        let widths: [usize; 6] = std::array::from_fn(|column| {
            let lengths = rows.iter().map(|row| row[column].chars().count());
            lengths.max().unwrap_or(0)
        });
        let mut text = format!("{}\n{}\n{}\n\n", self.name, self.source, self.setup);
        for row in rows {
            let mut line = String::new();
            for (column, cell) in row.iter().enumerate() {
                let width = widths[column];
                // Right-align the numeric columns.
                if (1..=2).contains(&column) {
                    push(&mut line, format_args!("{cell:>width$}  "));
                } else {
                    push(&mut line, format_args!("{cell:width$}  "));
                }
            }
            text.push_str(line.trim_end());
            text.push('\n');
        }
        for note in &self.notes {
            push(&mut text, format_args!("\n{note}\n"));
        }
        text
    }

    /// Formats the table as Markdown.
    #[must_use]
    pub fn markdown(&self) -> String {
        let mut text = format!("### {}\n\n{}. {}\n\n", self.name, self.source, self.setup);
        for (index, row) in self.cells().into_iter().enumerate() {
            push(&mut text, format_args!("| {} |\n", row.join(" | ")));
            if index == 0 {
                text.push_str("|---|--:|--:|---|---|---|\n");
            }
        }
        for note in &self.notes {
            push(&mut text, format_args!("\n{note}\n"));
        }
        text
    }

    /// Returns the cells of the header and of each row.
    fn cells(&self) -> Vec<[String; 6]> {
        let header = ["figure", "published", "ours", "allowed", "", "measured"];
        std::iter::once(header.map(str::to_owned))
            .chain(self.rows.iter().map(Row::cells))
            .collect()
    }
}

/// Appends formatted text to a `String`, which cannot fail.
fn push(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    let _ = text.write_fmt(arguments);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(published: Option<f64>, ours: f64, tolerance: Tolerance) -> Judged {
        Row::new("a figure", published, ours)
            .within(tolerance)
            .judge()
    }

    #[test]
    fn tolerance_includes_its_edges() {
        let cases = [
            (Tolerance::Relative(0.25), [6.0, 10.0], [5.9, 10.1]),
            (Tolerance::Absolute(0.5), [7.5, 8.5], [7.4, 8.6]),
            (Tolerance::Band(1.0, 2.0), [1.0, 2.0], [0.9, 2.1]),
        ];
        for (tolerance, inside, outside) in cases {
            for ours in inside {
                assert_eq!(judge(Some(8.0), ours, tolerance), Judged::Holds, "{ours}");
            }
            for ours in outside {
                assert_eq!(judge(Some(8.0), ours, tolerance), Judged::Fails, "{ours}");
            }
        }
    }

    #[test]
    fn spread_judges_the_published_figure() {
        assert_eq!(
            judge(Some(3.0), 9.0, Tolerance::Spread(2.0, 3.0)),
            Judged::Holds
        );
        assert_eq!(
            judge(Some(3.1), 2.5, Tolerance::Spread(2.0, 3.0)),
            Judged::Fails
        );
    }

    #[test]
    fn missing_figures_fail() {
        let tolerances = [
            Tolerance::Relative(1.0),
            Tolerance::Absolute(1.0),
            Tolerance::Band(0.0, 1.0),
        ];
        for tolerance in tolerances {
            assert_eq!(judge(Some(1.0), f64::NAN, tolerance), Judged::Fails);
        }
        assert_eq!(judge(None, 1.0, Tolerance::Relative(1.0)), Judged::Fails);
        assert_eq!(judge(None, 1.0, Tolerance::Unjudged), Judged::Unjudged);
    }

    #[test]
    fn table_lists_failures_in_both_formats() {
        let table = Table {
            name: "example",
            source: "Somebody 1999, table 1",
            setup: "Two members".to_owned(),
            rows: vec![
                Row::new("kept", 2.0, 2.0).within(Tolerance::Relative(0.01)),
                Row::new("missed", 2.0, 3.0).within(Tolerance::Relative(0.01)),
            ],
            notes: vec!["A note.".to_owned()],
            plot: None,
        };
        let failures: Vec<_> = table.failures().map(|row| row.what.as_str()).collect();
        assert_eq!(failures, ["missed"]);
        for text in [table.text(), table.markdown()] {
            for part in ["kept", "missed", "FAILS", "holds", "A note.", "table 1"] {
                assert!(text.contains(part), "{part} in {text}");
            }
        }
    }
}
