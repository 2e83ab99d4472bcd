//! A process between a wrapper and its command, which stops the service if the wrapper dies. On
//! Linux it also adopts the command's orphans.
//!
//! Its descendants are exactly the command's processes, and it exits with 0 once none is left. The
//! wrapper cannot be the subreaper itself, because it would also adopt the orphans of its agent and
//! of sidecars, and an orphan does not show where it came from.
//!
//! Its stdin is a socket. There it writes the command's process ID or a negated `errno`, and later
//! the exit code. The wrapper writes deadlines: the uptime by which the service must be gone.
//!
//! Each copy of a service has its own subreaper, because the subreaper's exit proves that no
//! process of that copy is left. A scan of `/proc` cannot prove that.

use std::ffi::{OsStr, OsString};
use std::io::{self, Read as _};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process;
use std::time::{Duration, Instant};

use foca_agent_os::logging::{LogFormat, is_json, print_error};
use foca_agent_os::process::forwarder::Forwarder;
use foca_agent_os::process::group::{Group, KILL_TIMEOUT, POLL_INTERVAL};
use foca_agent_os::process::launch::{exit_code, own_program};
use foca_agent_os::time::uptime;
use nix::errno::Errno;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, write};
use tokio::io::AsyncReadExt as _;
use tokio::time::sleep;

use crate::gate;
use crate::guard::Guard;
use crate::procfs::Process;
use crate::tree::Tree;

/// The time between SIGTERM and SIGKILL, unless a deadline comes first.
pub(crate) const GRACE: Duration = Duration::from_secs(2);

/// The first argument that makes this program a subreaper. The command follows it.
const ARGUMENT: &str = "_subreaper";

/// The same, for a wrapper that logs JSON.
const JSON_ARGUMENT: &str = "_subreaper-json";

/// Returns the format of the wrapper's log if the first `argument` makes this program a subreaper.
pub fn log_format(argument: &OsStr) -> Option<LogFormat> {
    match argument.to_str()? {
        ARGUMENT => Some(LogFormat::Text),
        JSON_ARGUMENT => Some(LogFormat::Json),
        _ => None,
    }
}

/// Returns when to kill a service that gets SIGTERM now.
pub(crate) fn kill_at(now: Duration, deadline: Duration) -> Duration {
    deadline.min(now + GRACE)
}

/// Starts a subreaper. Returns it, the ID of its command, and the socket for the exit code.
pub(crate) fn spawn(
    words: &[OsString],
    deadline: Duration,
) -> io::Result<(Group, Pid, tokio::net::UnixStream)> {
    let (mut socket, theirs) = UnixStream::pair()?;
    send_deadline(&socket, deadline);
    let mut command = own_program(if is_json() { JSON_ARGUMENT } else { ARGUMENT })?;
    command.args(words).stdin(OwnedFd::from(theirs));
    let subreaper = Group::spawn(command)?;

    let mut bytes = [0; 4];
    socket.read_exact(&mut bytes)?;
    socket.set_nonblocking(true)?;
    match i32::from_ne_bytes(bytes) {
        id @ 1.. => Ok((subreaper, Pid::from_raw(id), socket.try_into()?)),
        errno => Err(io::Error::from_raw_os_error(-errno)),
    }
}

/// If the subreaper is frozen and its socket is full, it keeps an older deadline.
pub(crate) fn send_deadline(socket: impl AsFd, deadline: Duration) {
    let millis = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
    let _ = write(socket, &millis.to_be_bytes());
}

/// Runs the command, and returns once its descendants have ended too. Needs the orphan reaper.
pub async fn run(words: &[OsString]) -> io::Result<()> {
    // Survive the signals that a service manager sends to all processes of a unit.
    let _signals = Forwarder::catch()?;
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.set_nonblocking(true)?;
    let socket = socket.try_into()?;
    // The wrapper may be dead already if this process is killed.
    let mut guard = Guard::spawn()?;
    let adoption = adopt_orphans();

    let command = match gate::spawn(words, &mut guard) {
        Ok(command) => command,
        Err(error) => {
            let errno = error.raw_os_error().unwrap_or(Errno::EINVAL as i32);
            write(io::stdin(), &(-errno).to_ne_bytes())?;
            return Ok(());
        }
    };
    let tree = Tree::new(command.id, Pid::this());
    tokio::select! {
        biased;
        outcome = wait_for_service(command, guard) => outcome?,
        () = stop_after_wrapper(socket, tree) => process::exit(1),
    }

    // A sandbox that denies this must not prevent the service, but orphans may have escaped.
    adoption
}

/// Does nothing where we could not find the orphans in order to stop them.
fn adopt_orphans() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        // Otherwise `top` and systemd would call this process "exe".
        let _ = nix::sys::prctl::set_name(c"foca-subreaper");
        if crate::procfs::is_usable() {
            nix::sys::prctl::set_child_subreaper(true)?;
        }
    }
    Ok(())
}

/// Reports the command's ID and exit code, and then waits for the rest of the service.
async fn wait_for_service(mut command: Group, mut guard: Guard) -> io::Result<()> {
    // These writes fail if the wrapper has been killed.
    let _ = write(io::stdin(), &command.id.as_raw().to_ne_bytes());
    let code = exit_code(command.leader.wait().await?);
    let _ = write(io::stdin(), &[code]);

    let mut tree = Tree::new(command.id, Pid::this());
    loop {
        let has_children = reap_children();
        if !tree.has_group() {
            guard.dismiss();
            if !has_children {
                return Ok(());
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Reaps the children that have exited, and returns whether any are left.
fn reap_children() -> bool {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) => return true,
            Err(Errno::ECHILD) => return false,
            // nix fails for a process that a real-time signal killed, but has reaped it.
            Ok(_) | Err(_) => {}
        }
    }
}

/// Stops the service once the wrapper is gone. Returns only if a process outlasts SIGKILL, because
/// [`run`] ends when none is left.
async fn stop_after_wrapper(mut socket: tokio::net::UnixStream, mut tree: Tree) {
    let mut deadline = Duration::ZERO;
    while let Ok(millis) = socket.read_u64().await {
        deadline = Duration::from_millis(millis);
    }

    let kill_at = kill_at(uptime(), deadline);
    tree.signal(Signal::SIGTERM);
    while uptime() < kill_at {
        tree.terminate_orphans();
        sleep(POLL_INTERVAL).await;
    }

    // Repeat the signal, because a process may fork before it arrives.
    let start = Instant::now();
    while start.elapsed() < KILL_TIMEOUT {
        tree.signal(Signal::SIGKILL);
        sleep(POLL_INTERVAL).await;
    }
    for Process { id, name, .. } in tree.descendants() {
        print_error(format_args!(
            "error: the wrapper is gone; cannot kill process {id} {name:?}"
        ));
    }
}
