//! Log lines on stderr, selected by `RUST_LOG`.

use std::fmt::Result as Written;
use std::io::{self, IsTerminal as _};

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata, warn};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{self, FormatTime};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt};

use crate::cli::args::LogFormat;
use crate::util::time::{now, time_of_day};

/// The log targets of this project.
const TARGETS: [&str; 3] = ["foca_agent", "foca_core", "foca_runtime"];

/// Writes log lines to stderr: those that `RUST_LOG` selects, or `info` and above if it is unset or
/// invalid.
pub fn log_to_stderr() {
    log_as(LogFormat::Text);
}

/// As [`log_to_stderr`], in this format.
pub(crate) fn log_as(format: LogFormat) {
    install(format, "");
}

/// Logs warnings and errors unless `RUST_LOG` is set, for commands that print their result.
pub(crate) fn log_warnings() {
    install(LogFormat::Text, "warn");
}

fn install(format: LogFormat, default: &str) {
    let asked = std::env::var_os(EnvFilter::DEFAULT_ENV).unwrap_or_default();
    let asked = asked.to_string_lossy();
    let (filter, problem) = match filter(if asked.is_empty() { default } else { &asked }) {
        Ok(filter) => (filter, None),
        Err(problem) => (EnvFilter::new("info"), Some(problem)),
    };
    let is_terminal = io::stderr().is_terminal();
    let lines = fmt::layer()
        .with_writer(io::stderr)
        .with_target(false)
        // Reporting a broken stderr on stderr would panic.
        .log_internal_errors(false);
    let lines = match format {
        LogFormat::Text => {
            let time = if is_terminal { Time::OfDay } else { Time::Full };
            let colour = is_terminal && wants_colour();
            lines.with_timer(time).with_ansi(colour).boxed()
        }
        LogFormat::Json => {
            let json = lines.json().flatten_event(true);
            json.with_current_span(false).with_span_list(false).boxed()
        }
    };
    // A subscriber that is already installed stays.
    let _ = tracing_subscriber::registry()
        .with(filter)
        .with(filter_fn(is_not_said_twice))
        .with(lines)
        .try_init();
    if let Some(problem) = problem {
        warn!("RUST_LOG={asked:?} is not understood, so it is info: {problem}");
    }
}

/// When a line was written, in UTC.
#[derive(Clone, Copy)]
enum Time {
    Full,
    /// Without the date, because terminals are narrow.
    OfDay,
}

impl FormatTime for Time {
    fn format_time(&self, line: &mut Writer<'_>) -> Written {
        match self {
            Self::Full => time::SystemTime.format_time(line),
            Self::OfDay => line.write_str(&time_of_day(now() as u64)),
        }
    }
}

/// Parses a value of `RUST_LOG`.
fn filter(asked: &str) -> Result<EnvFilter, String> {
    let directives: Vec<&str> = asked.split(',').map(str::trim).collect();
    for directive in &directives {
        // The parser takes any other word for a target, and nothing would be logged.
        let is_word = !directive.contains(['=', '[', ':']);
        let is_level = directive.parse::<LevelFilter>().is_ok();
        if is_word && !directive.is_empty() && !is_level && !TARGETS.contains(directive) {
            return Err(format!(
                "{directive:?} is none of off, error, warn, info, debug, trace, {}",
                TARGETS.join(", ")
            ));
        }
    }
    EnvFilter::builder()
        .with_default_directive(LevelFilter::INFO.into())
        .parse(directives.join(","))
        .map_err(|error| error.to_string())
}

/// As [`log_to_stderr`], but only if `RUST_LOG` is set.
pub fn log_if_asked() {
    if std::env::var_os(EnvFilter::DEFAULT_ENV).is_some_and(|filter| !filter.is_empty()) {
        log_to_stderr();
    }
}

/// Whether colours are allowed. See <https://no-color.org>.
pub(crate) fn wants_colour() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Drops lines of the protocol and its runtime at this level, because the agent logs the same events in its own words.
fn is_not_said_twice(metadata: &Metadata<'_>) -> bool {
    let is_below = ["foca_core", "foca_runtime"]
        .iter()
        .any(|below| metadata.target().starts_with(below));
    !(*metadata.level() == Level::INFO && is_below)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_levels_and_targets_are_refused() {
        for asked in [
            "",
            "warn",
            "DEBUG",
            "off",
            "3",
            "info, foca_core=trace",
            "info,tokio=debug",
            "foca_core",
        ] {
            assert!(filter(asked).is_ok(), "{asked}");
        }
        for asked in [
            "verbose",
            "foca-agent",
            "warning",
            "info,loud",
            "info,tokio",
            "foca_core=loud",
            "info=debug=trace",
        ] {
            assert!(filter(asked).is_err(), "{asked}");
        }
        assert_eq!(filter("").expect("the default").to_string(), "info");
    }
}
