//! Logging to stderr, filtered by `RUST_LOG`.

mod queue;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::{Display, Result as FmtResult};
use std::io::{self, IsTerminal as _, Write};
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;
use std::{mem, panic, thread};

use clap::ValueEnum;
use serde_json::json;
use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata, warn};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{self, FormatTime as _};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _, fmt};

use crate::blocking::Blocking;
use crate::counter::Counter;
use crate::logging::queue::LogQueue;
use crate::time::{now, time_of_day};

/// The log targets of this project.
const TARGETS: [&str; 3] = ["foca_agent", "foca_core", "foca_runtime"];

/// How long the agent waits for stderr to take the queued lines, before an exit and after a panic.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The queue in front of stderr. Without one, lines are written synchronously.
static QUEUE: OnceLock<LogQueue> = OnceLock::new();

/// The format of fatal errors and panics, once the options have named it.
static FORMAT: OnceLock<LogFormat> = OnceLock::new();

/// Installs a global subscriber that logs to stderr, filtered by `RUST_LOG`. The level is `info`
/// unless the variable gives another, globally or for a target.
///
/// It never waits for stderr, so that a stalled disk or a full pipe cannot stall the node. Call
/// [`flush`] before the process exits.
pub fn log_through_queue(format: LogFormat) {
    QUEUE.get_or_init(|| LogQueue::new(write_to_stderr, &LOG_LINES_DROPPED));
    set_error_format(format);
    install(format, LevelFilter::INFO);
}

/// Makes fatal errors and panics appear in `format`.
pub fn set_error_format(format: LogFormat) {
    FORMAT.get_or_init(|| format);
    // The default hook would also overtake the queued lines, and wait for stderr without a timeout.
    panic::set_hook(Box::new(|panic| {
        let thread = thread::current();
        let name = thread.name().unwrap_or("<unnamed>");
        print_error(format_args!("thread '{name}' {panic}"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            print_error(backtrace);
        }
        flush();
    }));
}

/// Returns whether fatal errors are JSON.
pub fn is_json() -> bool {
    FORMAT.get() == Some(&LogFormat::Json)
}

/// Waits until the queued lines are written, for at most `FLUSH_TIMEOUT`.
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush(FLUSH_TIMEOUT);
    }
}

/// Installs a logger for commands that print their result. It logs only warnings and errors, unless
/// `RUST_LOG` selects another level.
pub fn log_warnings(format: LogFormat) {
    set_error_format(format);
    install(format, LevelFilter::WARN);
}

fn install(format: LogFormat, default: LevelFilter) {
    let spec = std::env::var_os(EnvFilter::DEFAULT_ENV).unwrap_or_default();
    let spec = spec.to_string_lossy();
    let (filter, problem) = match filter(&spec, default) {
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
            let time: fn(&mut Writer<'_>) -> FmtResult = if is_terminal {
                |line| line.write_str(&time_of_day(now() as u64))
            } else {
                |line| time::SystemTime.format_time(line)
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

    // This can only be logged now that there is a subscriber.
    if let Some(problem) = problem {
        warn!("invalid RUST_LOG={spec:?}, using info: {problem}");
    }
}

/// Writes a fatal error to stderr. If that is closed, the exit code still reports the failure.
pub fn print_error(message: impl Display) {
    let mut line = message.to_string();
    if is_json() {
        // This bypasses `tracing`, because `RUST_LOG` must not hide the line.
        let mut now = String::new();
        let _ = time::SystemTime.format_time(&mut Writer::new(&mut now));
        line = json!({"timestamp": now, "level": "ERROR", "message": line.trim_end()}).to_string();
    }
    let _ = writeln!(Line::new(Level::ERROR), "{line}");
}

/// Returns whether stderr leads to the systemd journal. `JOURNAL_STREAM` alone does not tell,
/// because a redirected child process inherits it too.
#[cfg(unix)]
pub fn is_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|journal| {
        let file = nix::sys::stat::fstat(io::stderr());
        file.is_ok_and(|file| journal == format!("{}:{}", file.st_dev, file.st_ino))
    })
}

/// Returns `false`, because this platform has no systemd journal.
#[cfg(not(unix))]
pub const fn is_journal() -> bool {
    false
}

/// One line for stderr. It is written in one piece when dropped, because handlers write to the same
/// stream.
struct Line(Vec<u8>);

impl Line {
    /// Starts a line, in the journal with its syslog priority.
    fn new(level: Level) -> Self {
        // Even `fstat` can block on a network file system.
        static IS_JOURNAL: LazyLock<bool> = LazyLock::new(is_journal);
        let prefix = match level {
            _ if !*IS_JOURNAL => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        };
        Self(prefix.into())
    }
}

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        match QUEUE.get() {
            Some(queue) => queue.push(mem::take(&mut self.0)),
            None => write_to_stderr(&self.0),
        }
    }
}

fn write_to_stderr(line: &[u8]) {
    if Blocking(io::stderr()).write_all(line).is_err() {
        LOG_LINES_DROPPED.add(1);
    }
}

struct Output;

impl MakeWriter<'_> for Output {
    type Writer = Line;

    fn make_writer(&self) -> Self::Writer {
        Line::new(Level::INFO)
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self::Writer {
        Line::new(*metadata.level())
    }
}

/// Parses a value of `RUST_LOG`. Unless it has a global level, the targets that it does not name
/// get `default`.
fn filter(spec: &str, default: LevelFilter) -> Result<EnvFilter, String> {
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
    // Of two global levels, the later one applies.
    EnvFilter::builder()
        .parse(format!("{default},{}", directives.join(",")))
        .map_err(|error| error.to_string())
}

/// Logs only what `RUST_LOG` selects. Does nothing if that is unset or empty.
pub fn log_if_asked() {
    if std::env::var_os(EnvFilter::DEFAULT_ENV).is_some_and(|filter| !filter.is_empty()) {
        install(LogFormat::Text, LevelFilter::OFF);
    }
}

/// Returns whether colours are allowed. See <https://no-color.org>.
pub fn wants_colour() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Enables ANSI escape codes, which a Windows console interprets only on request. Returns whether
/// the terminal now interprets them.
pub fn enable_escape_codes() -> bool {
    #[cfg(windows)]
    return anstyle_query::windows::enable_ansi_colors() == Some(true);
    #[cfg(not(windows))]
    true
}

/// Returns `false` for `info` lines from `foca_core` and `foca_runtime`, which are dropped because
/// the agent logs the same events itself.
fn is_not_duplicate(metadata: &Metadata<'_>) -> bool {
    match metadata.target() {
        // This is the failure of the socket, which becomes the agent's fatal error.
        "foca_runtime::driver::socket_error" => false,
        // The agent's event log has these lines, with its own format and limit.
        "foca_runtime::view::departure_log" => false,
        // Only the runtime logs the leader, and whom an election stops counting.
        "foca_runtime::coordination::election::forget"
        | "foca_runtime::coordination::election::spec" => true,
        target => {
            let is_library = target.starts_with("foca_core") || target.starts_with("foca_runtime");
            !(*metadata.level() == Level::INFO && is_library)
        }
    }
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, ValueEnum)]
pub enum LogFormat {
    #[default]
    #[expect(missing_docs, reason = "clap would show a doc comment as help")]
    Text,
    /// One JSON object per line.
    Json,
}

/// Number of lines that were dropped because stderr was too slow or failed.
pub static LOG_LINES_DROPPED: Counter = Counter::new();

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};
    use std::time::Instant;

    use super::*;

    /// The environment variable that marks a test's child process.
    const CHILD: &str = "FOCA_TEST_OWNS_LOG";

    /// Only guards against a hang, so it allows for a very busy machine.
    const HANG_TIMEOUT: Duration = Duration::from_secs(600);

    /// Returns a command that runs one test again, in a process whose logger it can install.
    fn child(test: &str) -> Command {
        let mut command = Command::new(std::env::current_exe().expect("a path"));
        command
            .arg(test)
            .envs([(CHILD, "1"), ("RUST_LOG", "info"), ("RUST_BACKTRACE", "0")])
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a test's child process, and returns how many lines each line of its log stands for.
    fn line_counts(test: &str) -> Vec<u32> {
        let output = child(test).output().expect("it starts");
        let text = String::from_utf8(output.stderr).expect("UTF-8");
        let counts = text.lines().map(|line| {
            let line: serde_json::Value = serde_json::from_str(line).expect(line);
            let message = line["message"].as_str().expect("a message");
            let report = message.split_once(" earlier log lines were dropped");
            report.map_or(1, |(count, _)| count.parse().expect(count))
        });
        counts.collect()
    }

    #[test]
    fn every_line_is_written_or_reported_as_dropped() {
        if std::env::var_os(CHILD).is_some() {
            log_through_queue(LogFormat::Json);
            let stall = io::stderr().lock();
            (0..3_000).for_each(|n| warn!("{n:01000}"));
            drop(stall);
            return QUEUE.get().expect("a queue").flush(HANG_TIMEOUT);
        }
        let counts = line_counts("every_line_is_written");
        assert_eq!(counts.iter().sum::<u32>(), 3_000);
        assert!(counts.len() < 2_100);
    }

    #[test]
    fn report_of_dropped_lines_survives_the_next_overflow() {
        /// Lets the queue overflow during each of the first two writes.
        fn write_slowly(line: &[u8]) {
            static WRITES: Counter = Counter::new();
            WRITES.add(1);
            if WRITES.get() <= 2 {
                let flood = thread::spawn(|| (0..1_500).for_each(|n| warn!("{n:01000}")));
                flood.join().expect("no panic");
            }
            write_to_stderr(line);
        }

        if std::env::var_os(CHILD).is_some() {
            let queue = QUEUE.get_or_init(|| LogQueue::new(write_slowly, &LOG_LINES_DROPPED));
            log_through_queue(LogFormat::Json);
            warn!("first");
            return queue.flush(HANG_TIMEOUT);
        }
        let counts = line_counts("report_of_dropped_lines");
        assert_eq!(counts.iter().sum::<u32>(), 3_001);
        assert_eq!(counts.iter().filter(|count| **count > 1).count(), 2);
        assert!(counts[1] > 1, "the warning marks the gap");
    }

    #[test]
    fn panic_follows_the_queued_lines_and_does_not_wait_forever() {
        if std::env::var_os(CHILD).is_some() {
            log_through_queue(LogFormat::Json);
            // More than a pipe holds.
            (0..200).for_each(|n| warn!("{n:01000}"));
            panic!("on purpose");
        }
        let mut command = child("panic_follows_the_queued_lines");
        let output = command.output().expect("it starts");
        let text = String::from_utf8(output.stderr).expect("UTF-8");
        let parse = |line| serde_json::from_str(line).expect(line);
        let lines: Vec<serde_json::Value> = text.lines().map(parse).collect();
        assert_eq!((lines.len(), &lines[200]["level"]), (201, &json!("ERROR")));
        let panic = lines[200]["message"].as_str().expect("a message");
        assert!(panic.contains("panicked at") && panic.contains("on purpose"));

        let mut unread = command.spawn().expect("it starts");
        let start = Instant::now();
        while unread.try_wait().expect("a child").is_none() {
            assert!(start.elapsed() < 10 * FLUSH_TIMEOUT, "it hangs");
            thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn unknown_levels_and_targets_are_rejected() {
        let filter = |spec| filter(spec, LevelFilter::INFO);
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
