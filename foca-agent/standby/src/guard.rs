//! A shell that kills a process group if this process dies, even by `kill -9`.

use std::io::{self, PipeWriter, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// Reads the ID of a group, and kills that if its input closes before a second line.
/// `PR_SET_PDEATHSIG` would need unsafe code and Linux, and would reach only one process.
///
/// It runs in the background, so that it is no descendant of a process that becomes a subreaper
/// afterwards. A background job's stdin is `/dev/null`, so it reads a copy.
const SCRIPT: &str = r#"trap '' HUP INT QUIT TERM USR1 USR2; exec 3<&0
{ read -r group && ! read -r _ && kill -KILL "-$group"; } <&3 &"#;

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
        let failure = |cause: String| io::Error::other(format!("cannot run /bin/sh: {cause}"));
        let status = shell.status().map_err(|error| failure(error.to_string()))?;
        if !status.success() {
            return Err(failure(status.to_string()));
        }
        Ok(Self { input, group: None })
    }

    pub(crate) fn watch(&mut self, group: Pid) -> io::Result<()> {
        self.group = Some(group);
        writeln!(self.input, "{group}")
    }

    /// Forgets the group. Call this once it is empty, because its ID may soon be reused.
    pub(crate) fn dismiss(&mut self) {
        if self.group.take().is_some() {
            let _ = writeln!(self.input);
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if let Some(group) = self.group {
            let _ = killpg(group, Signal::SIGKILL);
        }
        self.dismiss();
    }
}
