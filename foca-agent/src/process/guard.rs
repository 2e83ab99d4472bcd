//! A shell that kills a process group if this process dies, even by `kill -9`.

use std::io::{self, PipeWriter, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// Reads the ID of a group, and kills that if its input closes before a second line.
/// `PR_SET_PDEATHSIG` would need unsafe code and Linux, and would reach only one process.
const SCRIPT: &str =
    r#"trap '' HUP INT QUIT TERM USR1 USR2; read -r group && ! read -r _ && kill -KILL "-$group""#;

/// Dropping this value kills the group.
pub(crate) struct Guard {
    input: PipeWriter,
    group: Option<Pid>,
}

impl Guard {
    /// Starts the shell. Call this first, so that a failure leaves no group unguarded.
    pub(crate) fn spawn() -> io::Result<Self> {
        let (stdin, input) = io::pipe()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT]).env_clear();
        shell.stdin(stdin).stderr(Stdio::null()).process_group(0);
        tokio::process::Command::from(shell)
            .spawn()
            .map_err(|error| io::Error::other(format!("cannot run /bin/sh: {error}")))?;
        Ok(Self { input, group: None })
    }

    pub(crate) fn watch(&mut self, group: Pid) -> io::Result<()> {
        self.group = Some(group);
        writeln!(self.input, "{group}")
    }

    /// Signals the group, or with `None` only checks it. Fails with `ESRCH` once it has been empty.
    pub(crate) fn signal(&mut self, signal: Option<Signal>) -> nix::Result<()> {
        let outcome = killpg(self.group.ok_or(Errno::ESRCH)?, signal);
        if outcome == Err(Errno::ESRCH) {
            self.dismiss();
        }
        outcome
    }

    /// Forgets the group, because its ID may soon be reused.
    fn dismiss(&mut self) {
        if self.group.take().is_some() {
            let _ = writeln!(self.input);
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let _ = self.signal(Some(Signal::SIGKILL));
        self.dismiss();
    }
}
