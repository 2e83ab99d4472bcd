//! A symlink to the control socket, named after the agent's process ID.
//!
//! It lets a systemd unit reach its own agent, wherever the socket is. The config file cannot tell
//! it that, because the file may have changed since the agent started.

use std::os::unix::fs::symlink;
use std::path::{self, Path, PathBuf};
use std::{env, fs, process};

use tracing::warn;

use crate::directory::Directory;

/// A symlink in systemd's `RUNTIME_DIRECTORY`, removed on drop.
pub struct PidLink(PathBuf);

impl PidLink {
    /// Returns the path of the link of process `pid`, or `None` outside a systemd unit.
    pub fn path(pid: u32) -> Option<PathBuf> {
        // Without the extension `.sock`, so that discovery does not count the agent twice.
        Some(Directory::from_systemd()?.path().join(format!("pid-{pid}")))
    }

    /// Links this process to `socket`, if it runs in a systemd unit.
    pub fn create(socket: &Path) -> Option<Self> {
        // Containers set `RUNTIME_DIRECTORY` too, and may share it although each runs as PID 1.
        env::var_os("INVOCATION_ID")?;
        let link = Self::path(process::id())?;
        // A killed agent may have had the same process ID.
        let _ = fs::remove_file(&link);
        path::absolute(socket)
            .and_then(|socket| symlink(socket, &link))
            .inspect_err(|error| warn!("cannot create {}: {error}", link.display()))
            .ok()?;
        Some(Self(link))
    }
}

impl Drop for PidLink {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
