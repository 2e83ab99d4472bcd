//! Stdout output that exits quietly on a broken pipe, as in `foca-sim run --list | head -1`.

use std::fmt::Arguments;
use std::io::{ErrorKind, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether a check has failed. Determines the exit code after a broken pipe.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Records a failed check, so that the exit code is 1 even if stdout is closed early.
pub(crate) fn record_failure() {
    HAS_FAILED.store(true, Ordering::Relaxed);
}

/// Replaces `std::println!`, which panics on a broken pipe.
macro_rules! println {
    () => {
        $crate::print::line(::std::format_args!(""))
    };
    ($($arguments:tt)*) => {
        $crate::print::line(::std::format_args!($($arguments)*))
    };
}

/// Prints a line to standard output.
pub(crate) fn line(text: Arguments<'_>) {
    let mut out = std::io::stdout().lock();
    if let Err(error) = writeln!(out, "{text}") {
        exit_on_write_error(&error);
    }
}

/// Exits after a write to stdout failed. A broken pipe is not an error in itself.
pub(crate) fn exit_on_write_error(error: &std::io::Error) -> ! {
    if error.kind() == ErrorKind::BrokenPipe {
        std::process::exit(HAS_FAILED.load(Ordering::Relaxed).into());
    }
    eprintln!("foca-sim: cannot write to stdout: {error}");
    std::process::exit(2);
}

/// Prints a value as pretty JSON.
///
/// # Errors
///
/// Fails if the value cannot be serialized.
pub(crate) fn json(what: &impl serde::Serialize) -> Result<(), serde_json::Error> {
    line(format_args!("{}", serde_json::to_string_pretty(what)?));
    Ok(())
}
