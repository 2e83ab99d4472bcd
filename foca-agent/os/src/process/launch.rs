//! Starting a user's command, with the conventions of a shell.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Command, ExitStatus};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access};

use crate::logging::print_error;

/// Starts a program with its arguments by calling `start`. As under cron, the shell runs a script
/// that has no `#!` line.
pub fn launch<T>(words: &[OsString], start: impl Fn(Command) -> io::Result<T>) -> io::Result<T> {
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

/// Returns a command that runs this program in the role that `argument` selects.
pub fn own_program(argument: &str) -> io::Result<Command> {
    let mut command = if cfg!(target_os = "linux") {
        // This is still our own version after an upgrade has replaced the file.
        Command::new("/proc/self/exe")
    } else {
        Command::new(env::current_exe()?)
    };
    command.arg0("foca-agent").arg(argument);
    Ok(command)
}

/// Checks that [`launch`] would find `program`, and could execute it.
pub fn check_executable(program: &OsStr) -> io::Result<()> {
    if program.as_encoded_bytes().contains(&b'/') {
        return check_file(Path::new(program));
    }

    // As `execvp` does, look further after an unusable file, but report that if there is no other.
    let mut problem = Errno::ENOENT.into();
    let directories = env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    let paths = env::split_paths(&directories).map(|directory| directory.join(program));
    for path in paths.filter(|path| path.exists()) {
        match check_file(&path) {
            Ok(()) => return Ok(()),
            Err(error) => problem = error,
        }
    }
    Err(problem)
}

fn check_file(path: &Path) -> io::Result<()> {
    access(path, AccessFlags::X_OK)?;
    if !path.is_file() {
        return Err(Errno::EACCES.into());
    }

    // A moved virtual environment, or a Windows line ending, leaves a script without interpreter.
    // Linux reads this much of its first line. A binary need not be readable.
    let mut head = Vec::new();
    let _ = File::open(path).and_then(|file| file.take(256).read_to_end(&mut head));
    if let Some(line) = String::from_utf8_lossy(&head).strip_prefix("#!")
        && let Some((line, _)) = line.split_once('\n')
        && let Some(interpreter) = line.split([' ', '\t']).find(|word| !word.is_empty())
        && let Err(error) = access(interpreter, AccessFlags::X_OK).map_err(io::Error::from)
    {
        let problem = format!("its interpreter {interpreter:?}: {error}");
        return Err(io::Error::new(error.kind(), problem));
    }
    Ok(())
}

/// Prints why the command did not start, and returns the exit code that a shell would.
pub fn report_failed_start(words: &[OsString], error: &io::Error) -> u8 {
    let program = &words[0];
    print_error(format_args!("error: cannot run {program:?}: {error}"));
    if error.kind() == ErrorKind::NotFound {
        127
    } else {
        126
    }
}

/// Returns the exit code as a shell reports it: 128 plus the number of a fatal signal.
pub fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| code.try_into().ok()).unwrap_or(1)
}
