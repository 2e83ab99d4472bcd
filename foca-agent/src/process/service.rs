//! A command with all its descendants, or with its process group where we cannot find those.

use std::ffi::OsString;
use std::io;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;
use tokio::time::sleep;

use crate::process::group::{Group, POLL_INTERVAL, Stop};
use crate::process::guard::Guard;
use crate::process::launch::{exit_code, launch_service};
use crate::process::procfs::{self, Process};
use crate::process::subreaper;

/// How long processes may take to disappear after SIGKILL, such as to free their memory.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Dropping this value kills the command's process group.
pub(crate) struct Service {
    /// The ID of the command, and of its group.
    pub(crate) id: Pid,
    guard: Guard,
    /// The subreaper, or without one the command.
    child: Group,
    /// The socket of the subreaper.
    socket: Option<UnixStream>,
    /// The result of the latest scan, so that SIGKILL need not wait for another.
    descendants: Vec<Process>,
}

impl Service {
    pub(crate) fn spawn(words: &[OsString]) -> io::Result<Self> {
        let mut guard = Guard::spawn()?;
        let (id, child, socket) = if cfg!(target_os = "linux") && procfs::is_usable() {
            let (child, id, socket) = subreaper::spawn(words)?;
            (id, child, Some(socket))
        } else {
            let child = launch_service(words)?;
            (child.id, child, None)
        };
        guard.watch(id)?;
        Ok(Self {
            id,
            guard,
            child,
            socket,
            descendants: Vec::new(),
        })
    }

    /// Waits for the command's own process, and returns its exit code. Cancel safe.
    pub(crate) async fn wait(&mut self) -> io::Result<u8> {
        if let Some(socket) = &mut self.socket
            && let Ok(code) = socket.read_u8().await
        {
            return Ok(code);
        }
        // A killed subreaper counts as a killed command.
        self.child.leader.wait().await.map(exit_code)
    }

    /// Repeats SIGKILL until nothing is left, because a process may fork during a scan.
    ///
    /// # Errors
    ///
    /// Names a process that we may not signal, or that outlasts [`KILL_TIMEOUT`].
    pub(crate) async fn kill_rest(&mut self) -> Result<(), String> {
        let start = Instant::now();
        loop {
            self.scan(procfs::ids());
            self.kill();
            sleep(POLL_INTERVAL).await;

            let has_exited = !matches!(self.child.leader.try_wait(), Ok(None));
            let is_late = !has_exited && start.elapsed() >= KILL_TIMEOUT;
            let problem = |check: nix::Result<()>| match check {
                Err(Errno::EPERM) => Some("this user may not signal it"),
                _ => is_late.then_some("it outlasts SIGKILL"),
            };
            for Process { id, name, .. } in self.survivors() {
                if let Some(problem) = problem(kill(id, None)) {
                    return Err(format!("process {id} {name:?}: {problem}"));
                }
            }
            // `/proc` may be unusable, or hide the processes of other users.
            if let Some(problem) = problem(self.guard.signal(None)) {
                return Err(format!("process {} or a descendant: {problem}", self.id));
            }
            if has_exited {
                return Ok(());
            }
        }
    }

    /// Returns whether the subreaper has seen every descendant end.
    pub(crate) fn has_wholly_ended(&mut self) -> bool {
        let exit = self.child.leader.try_wait();
        self.socket.is_some() && matches!(exit, Ok(Some(status)) if status.success())
    }

    fn scan(&mut self, ids: impl Iterator<Item = Pid>) {
        // Once the subreaper has exited, nothing is left to find, and its ID may be reused.
        let Group { leader, id } = &mut self.child;
        if self.socket.is_some() {
            let ids = ids.take_while(|_| matches!(leader.try_wait(), Ok(None)));
            self.descendants = procfs::descendants(*id, ids);
        }
    }

    fn survivors(&self) -> impl Iterator<Item = Process> {
        self.descendants.iter().filter_map(Process::refresh)
    }
}

impl Stop for Service {
    fn terminate(&mut self, is_overdue: impl Fn() -> bool) {
        // List first, to spare what the service starts in order to clean up.
        let ids: Vec<_> = procfs::ids().collect();
        let _ = self.guard.signal(Some(Signal::SIGTERM));

        self.scan(ids.into_iter().take_while(|_| !is_overdue()));
        // A second SIGTERM makes many programs skip their cleanup.
        for process in self.survivors().filter(|it| it.group != self.id) {
            let _ = kill(process.id, Signal::SIGTERM);
        }
    }

    fn kill(&mut self) {
        let _ = self.guard.signal(Some(Signal::SIGKILL));
        self.survivors().for_each(|process| process.kill());
    }

    fn is_running(&mut self) -> bool {
        let has_child = matches!(self.child.leader.try_wait(), Ok(None));
        self.guard.signal(None) != Err(Errno::ESRCH) || has_child
    }
}
