//! Logging to stderr, filtered by `RUST_LOG`.

use std::fmt::{Display, Result as FmtResult};
use std::io::{self, BufWriter, IsTerminal as _, Stderr, Write as _};

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata, warn};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{self, FormatTime as _};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt};

use crate::cli::args::LogFormat;
use crate::util::time::{now, time_of_day};

/// The log targets of this project.
const TARGETS: [&str; 3] = ["foca_agent", "foca_core", "foca_runtime"];

/// Installs a global subscriber that logs to stderr, filtered by `RUST_LOG`. The level is `info` if
/// the variable is unset or invalid.
pub fn log_to_stderr() {
    log_as(LogFormat::Text);
}

/// Like [`log_to_stderr`], with a choice of format.
pub(crate) fn log_as(format: LogFormat) {
    install(format, "");
}

/// Installs a logger for commands that print their result. It logs only warnings and errors, unless
/// `RUST_LOG` selects another level.
pub(crate) fn log_warnings() {
    install(LogFormat::Text, "warn");
}

fn install(format: LogFormat, default: &str) {
    let spec = std::env::var_os(EnvFilter::DEFAULT_ENV).unwrap_or_default();
    let spec = spec.to_string_lossy();
    let (filter, problem) = match filter(if spec.is_empty() { default } else { &spec }) {
        Ok(filter) => (filter, None),
        Err(problem) => (EnvFilter::new("info"), Some(problem)),
    };
    let is_terminal = io::stderr().is_terminal();
    let lines = fmt::layer()
        .with_writer(Output)
        .with_target(false)
        // Reporting a broken stderr on stderr would panic.
        .log_internal_errors(false);
    let lines = match format {
        // The journal has its own timestamps.
        LogFormat::Text if is_journal() => lines.without_time().with_ansi(false).boxed(),
        LogFormat::Text => {
            // Terminals are too narrow for the date. Both formats are in UTC.
            let time: fn(&mut Writer<'_>) -> FmtResult = match is_terminal {
                true => |line| line.write_str(&time_of_day(now() as u64)),
                false => |line| time::SystemTime.format_time(line),
            };
            let colour = is_terminal && wants_colour() && enable_escape_codes();
            lines.with_timer(time).with_ansi(colour).boxed()
        }
        LogFormat::Json => {
            let json = lines.json().flatten_event(true);
            json.with_current_span(false).with_span_list(false).boxed()
        }
    };
    // Keep any subscriber that is already installed.
    let _ = tracing_subscriber::registry()
        .with(filter)
        .with(filter_fn(is_not_duplicate))
        .with(lines)
        .try_init();
    if let Some(problem) = problem {
        warn!("invalid RUST_LOG={spec:?}, using info: {problem}");
    }
}

/// Writes a fatal error to stderr. If that is closed, the exit code still reports the failure.
pub(crate) fn print_error(message: impl Display) {
    let _ = writeln!(start_line(Level::ERROR), "{message}");
}

/// Returns whether stderr leads to the systemd journal. `JOURNAL_STREAM` alone does not tell,
/// because a redirected child process inherits it too.
#[cfg(unix)]
pub(crate) fn is_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|journal| {
        let file = nix::sys::stat::fstat(io::stderr());
        file.is_ok_and(|file| journal == format!("{}:{}", file.st_dev, file.st_ino))
    })
}

#[cfg(not(unix))]
pub(crate) const fn is_journal() -> bool {
    false
}

/// Returns a writer for one line on stderr, which starts with its syslog priority in the journal.
/// It is buffered, because handlers write to the same stream.
fn start_line(level: Level) -> BufWriter<Stderr> {
    let mut line = BufWriter::new(io::stderr());
    if is_journal() {
        let _ = line.write_all(match level {
            Level::ERROR => b"<3>",
            Level::WARN => b"<4>",
            Level::INFO => b"<6>",
            _ => b"<7>",
        });
    }
    line
}

struct Output;

impl MakeWriter<'_> for Output {
    type Writer = BufWriter<Stderr>;

    fn make_writer(&self) -> Self::Writer {
        start_line(Level::INFO)
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self::Writer {
        start_line(*metadata.level())
    }
}

/// Parses a value of `RUST_LOG`.
fn filter(spec: &str) -> Result<EnvFilter, String> {
    let directives: Vec<&str> = spec.split(',').map(str::trim).collect();
    for directive in &directives {
        // `EnvFilter` takes an unknown word for a target, which would silence the log.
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

/// Calls [`log_to_stderr`] if `RUST_LOG` is set and not empty.
pub fn log_if_asked() {
    if std::env::var_os(EnvFilter::DEFAULT_ENV).is_some_and(|filter| !filter.is_empty()) {
        log_to_stderr();
    }
}

/// Returns whether colours are allowed. See <https://no-color.org>.
pub(crate) fn wants_colour() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Enables ANSI escape codes, which a Windows console interprets only on request. Returns whether
/// the terminal now interprets them.
pub(crate) fn enable_escape_codes() -> bool {
    #[cfg(windows)]
    return anstyle_query::windows::enable_ansi_colors() == Some(true);
    #[cfg(not(windows))]
    true
}

/// Returns `false` for `info` lines from `foca_core` and `foca_runtime`, which are dropped because
/// the agent logs the same events itself.
fn is_not_duplicate(metadata: &Metadata<'_>) -> bool {
    let is_library = ["foca_core", "foca_runtime"]
        .iter()
        .any(|prefix| metadata.target().starts_with(prefix));
    !(*metadata.level() == Level::INFO && is_library)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_levels_and_targets_are_rejected() {
        for spec in [
            "",
            "warn",
            "DEBUG",
            "off",
            "3",
            "info, foca_core=trace",
            "info,tokio=debug",
            "foca_core",
        ] {
            assert!(filter(spec).is_ok(), "{spec}");
        }
        for spec in [
            "verbose",
            "foca-agent",
            "warning",
            "info,loud",
            "info,tokio",
            "foca_core=loud",
            "info=debug=trace",
        ] {
            assert!(filter(spec).is_err(), "{spec}");
        }
        assert_eq!(filter("").expect("the default").to_string(), "info");
    }
}
