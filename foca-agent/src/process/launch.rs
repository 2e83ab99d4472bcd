//! Starting a user's command, with the conventions of a shell.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};

use nix::errno::Errno;

use crate::logging::print_error;

/// Starts a program with its arguments by calling `start`. As under cron, the shell runs a script
/// that has no `#!` line.
pub(crate) fn launch<T>(
    words: &[OsString],
    start: impl Fn(Command) -> io::Result<T>,
) -> io::Result<T> {
    let mut program = Command::new(&words[0]);
    program.args(&words[1..]);
    match start(program) {
        Err(error) if error.raw_os_error() == Some(Errno::ENOEXEC as i32) => {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", r#"exec "$0" "$@""#]).args(words);
            start(shell)
        }
        outcome => outcome,
    }
}

/// Prints why the command did not start, and returns the exit code that a shell would.
pub(crate) fn report_failed_start(words: &[OsString], error: &io::Error) -> u8 {
    let program = &words[0];
    print_error(format_args!("error: cannot run {program:?}: {error}"));
    if error.kind() == ErrorKind::NotFound {
        127
    } else {
        126
    }
}

/// Returns the exit code as a shell reports it: 128 plus the number of a fatal signal.
pub(crate) fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| code.try_into().ok()).unwrap_or(1)
}
