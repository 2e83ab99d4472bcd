//! A writer for the Prometheus text exposition format.

use std::fmt::{Display, Write as _};

/// The type of a Prometheus metric.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum MetricKind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
}

/// Builds text in the Prometheus exposition format, version 0.0.4.
///
/// Help text and label values are escaped. Metric and label names must already be valid.
///
/// ```
/// use foca_runtime::metrics::{MetricKind, PrometheusWriter};
///
/// let mut writer = PrometheusWriter::new();
/// writer.describe("jobs_total", MetricKind::Counter, "Completed jobs.");
/// writer.sample("jobs_total", &[("queue", "mail")], 7);
/// assert!(writer.finish().ends_with("jobs_total{queue=\"mail\"} 7\n"));
/// ```
#[derive(Clone, Debug, Default)]
pub struct PrometheusWriter(String);

impl PrometheusWriter {
    /// Creates an empty writer.
    #[must_use]
    pub const fn new() -> Self {
        Self(String::new())
    }

    /// Writes the `HELP` and `TYPE` lines of a metric. Call it once, before the metric's samples.
    pub fn describe(&mut self, name: &str, kind: MetricKind, help: &str) {
        let kind = match kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
        };
        let _ = writeln!(self.0, "# HELP {name} {}", escape(help));
        let _ = writeln!(self.0, "# TYPE {name} {kind}");
    }

    /// Writes one sample, with labels as name-value pairs.
    pub fn sample(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        self.0.push_str(name);
        for (index, (label, text)) in labels.iter().enumerate() {
            let separator = if index == 0 { '{' } else { ',' };
            let text = escape(text).replace('"', r#"\""#);
            let _ = write!(self.0, "{separator}{label}=\"{text}\"");
        }
        if !labels.is_empty() {
            self.0.push('}');
        }
        let _ = writeln!(self.0, " {value}");
    }

    /// Returns the text.
    #[must_use]
    pub fn finish(self) -> String {
        self.0
    }
}

/// Appends to existing text, such as the output of
/// [`Handle::prometheus`](crate::Handle::prometheus). It must be empty or end with a newline.
impl From<String> for PrometheusWriter {
    fn from(text: String) -> Self {
        Self(text)
    }
}

fn escape(text: &str) -> String {
    text.replace('\\', r"\\").replace('\n', r"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_and_label_values_are_escaped() {
        let mut writer = PrometheusWriter::from("up 1\n".to_owned());
        writer.describe("load", MetricKind::Gauge, "a\\b\n\"c\"");
        writer.sample("load", &[("x", "a\\b\n\"c\""), ("y", "")], 0.5);
        writer.sample("load", &[], 2);
        let expected = [
            "up 1",
            r#"# HELP load a\\b\n"c""#,
            "# TYPE load gauge",
            r#"load{x="a\\b\n\"c\"",y=""} 0.5"#,
            "load 2\n",
        ];
        assert_eq!(writer.finish(), expected.join("\n"));
    }
}
