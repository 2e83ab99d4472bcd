//! A process that becomes the service's command, but only once its group is guarded.
//!
//! A guard needs the ID of the group, so it can start to watch only after the fork. Waiting between
//! fork and exec would need unsafe code, so this program runs in between.
//!
//! The gate's stdin is a socket. It waits there for one byte, and writes an `errno` if exec fails.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

use foca_agent_api::reserved_names::SECRET_VARIABLE;
use foca_agent_os::process::group::Group;
use foca_agent_os::process::launch::{launch, own_program};
use nix::errno::Errno;

use crate::guard::Guard;

/// The first argument that makes this program a gate. The command follows it.
pub const ARGUMENT: &str = "_gate";

/// The agent's secret, and the means to notify the service manager, which only the wrapper may do.
const NOT_INHERITED: [&str; 4] = [
    SECRET_VARIABLE,
    "NOTIFY_SOCKET",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
];

/// Starts a command without input, in a process group of its own that `guard` watches.
pub(crate) fn spawn(words: &[OsString], guard: &mut Guard) -> io::Result<Group> {
    let (mut socket, theirs) = UnixStream::pair()?;
    let mut gate = own_program(ARGUMENT)?;
    gate.args(words).stdin(OwnedFd::from(theirs));
    for name in NOT_INHERITED {
        gate.env_remove(name);
    }
    let group = Group::spawn(gate)?;
    guard.watch(group.id)?;

    socket.write_all(&[0])?;
    let mut errno = [0; 4];
    match socket.read_exact(&mut errno) {
        Ok(()) => Err(io::Error::from_raw_os_error(i32::from_ne_bytes(errno))),
        // A successful exec closes the socket.
        Err(_) => Ok(group),
    }
}

/// Replaces this process with the command. Returns if that fails, or if the parent has died.
pub fn run(words: &[OsString]) -> io::Result<()> {
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.read_exact(&mut [0])?;
    // A background group that reads from a terminal would be stopped.
    let Err(error) = launch::<Infallible>(words, |mut it| Err(it.stdin(Stdio::null()).exec()));
    let errno = error.raw_os_error().unwrap_or(Errno::EINVAL as i32);
    socket.write_all(&errno.to_ne_bytes())
}
