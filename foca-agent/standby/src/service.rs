//! A command with all its descendants, or with its process group where we cannot find those.

use std::ffi::OsString;
use std::io;
use std::time::{Duration, Instant};

use foca_agent_api::member_names::few;
use foca_agent_os::process::group::{Group, KILL_TIMEOUT, POLL_INTERVAL, Stop};
use foca_agent_os::process::launch::exit_code;
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;
use tokio::time::sleep;
use tracing::info;

use crate::procfs::Process;
use crate::subreaper;
use crate::tree::Tree;

/// How long the other processes get to follow a command that has exited with 0. Helpers such as a
/// `tee` for its log end a moment after it.
const LINGER_TIME: Duration = Duration::from_secs(1);

/// Replaces [`KILL_TIMEOUT`] if we may not signal a process. It is short, because a successor is
/// about to start.
const DENIED_TIMEOUT: Duration = Duration::from_millis(200);

/// Dropping this value makes the subreaper stop the service.
pub(crate) struct Service {
    /// The ID of the command, and of its group.
    id: Pid,
    subreaper: Group,
    socket: UnixStream,
    tree: Tree,
    /// Whether the subreaper adopts orphans, so that none can escape.
    has_all_descendants: bool,
    /// The command's exit code, and when it arrived.
    exit: Option<(u8, Instant)>,
    /// Whether [`drain`](Self::drain) has sent its SIGTERM.
    is_draining: bool,
}

impl Service {
    /// Starts the command. See [`set_deadline`](Self::set_deadline).
    pub(crate) fn spawn(words: &[OsString], deadline: Duration) -> io::Result<Self> {
        let (subreaper, id, socket) = subreaper::spawn(words, deadline)?;
        let tree = Tree::new(id, subreaper.id);
        Ok(Self {
            id,
            subreaper,
            socket,
            has_all_descendants: tree.root.is_some(),
            tree,
            exit: None,
            is_draining: false,
        })
    }

    /// Sets the uptime by which the service must be gone if this process dies.
    pub(crate) fn set_deadline(&self, deadline: Duration) {
        subreaper::send_deadline(&self.socket, deadline);
    }

    /// Signals the command, or its group if `to_group` is set or the command has exited.
    pub(crate) fn forward(&mut self, signal: Signal, to_group: bool) -> nix::Result<()> {
        if to_group || self.exit.is_some() {
            self.tree.signal_group(Some(signal))
        } else {
            kill(self.id, signal)
        }
    }

    /// Waits for the command, and returns its exit code. If that is 0, it also waits up to
    /// [`LINGER_TIME`] for the other processes. Cancel safe.
    pub(crate) async fn wait(&mut self) -> io::Result<u8> {
        let (code, exited_at) = self.wait_for_command().await?;
        while code == 0 && self.is_running() && exited_at.elapsed() < LINGER_TIME {
            sleep(POLL_INTERVAL).await;
        }
        Ok(code)
    }

    /// Waits for the command, then sends SIGTERM to the other processes and waits for those.
    /// Returns the command's exit code. Cancel safe.
    pub(crate) async fn drain(&mut self) -> io::Result<u8> {
        let (code, _) = self.wait_for_command().await?;
        if !std::mem::replace(&mut self.is_draining, true) {
            info!("the command has exited; waiting for any other processes of the service");
            self.signal(Signal::SIGTERM);
        }
        while self.is_running() {
            self.terminate_orphans();
            sleep(POLL_INTERVAL).await;
        }
        Ok(code)
    }

    async fn wait_for_command(&mut self) -> io::Result<(u8, Instant)> {
        if let Some(exit) = self.exit {
            return Ok(exit);
        }
        let code = match self.socket.read_u8().await {
            Ok(code) => code,
            // A killed subreaper counts as a killed command.
            Err(_) => exit_code(self.subreaper.leader.wait().await?),
        };
        Ok(*self.exit.insert((code, Instant::now())))
    }

    /// Says which processes a stop is waiting for, and what may keep them from ending.
    pub(crate) fn describe_wait(&mut self) -> String {
        self.has_subreaper();
        let processes = self.tree.descendants();
        let mut names = few(
            processes.map(|it| format!("process {} {:?}", it.id, it.name)),
            ", ",
        );
        if names.is_empty() {
            names = format!("process {} or a descendant", self.id);
        }
        if self.exit.is_some() {
            return names;
        }
        format!(
            "{names}. Only the command, process {}, got the signal: if that is a script, start its \
             program with `exec`",
            self.id
        )
    }

    /// Repeats SIGKILL until nothing is left, because a process may fork before the signal arrives.
    /// Fails with the name of a survivor, and the cause.
    pub(crate) async fn kill_rest(&mut self) -> Result<(), String> {
        let start = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            let has_subreaper = self.has_subreaper();

            // `/proc` may be unusable, or hide the processes of other users.
            let mut survivor = format!("process {} or a descendant", self.id);
            let mut is_denied = self.tree.signal_group(Some(Signal::SIGKILL)) == Err(Errno::EPERM);
            for Process { id, name, .. } in self.tree.descendants() {
                let is_foreign = kill(id, Signal::SIGKILL) == Err(Errno::EPERM);
                if is_foreign || !is_denied {
                    (survivor, is_denied) = (format!("process {id} {name:?}"), is_foreign);
                }
            }

            let (timeout, cause) = if is_denied {
                (DENIED_TIMEOUT, "this user may not signal it")
            } else if has_subreaper {
                (KILL_TIMEOUT, "it outlasts SIGKILL")
            } else {
                return Ok(());
            };
            if start.elapsed() >= timeout {
                return Err(format!("{survivor}: {cause}"));
            }
        }
    }

    /// Returns whether the subreaper has seen every descendant end.
    pub(crate) fn has_wholly_ended(&mut self) -> bool {
        let exit = self.subreaper.leader.try_wait();
        self.has_all_descendants && matches!(exit, Ok(Some(status)) if status.success())
    }

    /// Call this before using the tree, because the ID of an exited subreaper may be reused.
    fn has_subreaper(&mut self) -> bool {
        let is_running = matches!(self.subreaper.leader.try_wait(), Ok(None));
        self.tree.root.take_if(|_| !is_running);
        is_running
    }
}

impl Stop for Service {
    fn signal(&mut self, signal: Signal) {
        self.has_subreaper();
        self.tree.signal(signal);
    }

    fn terminate_orphans(&mut self) {
        self.tree.terminate_orphans();
    }

    fn is_running(&mut self) -> bool {
        let has_subreaper = self.has_subreaper();
        self.tree.has_group() || has_subreaper
    }
}
