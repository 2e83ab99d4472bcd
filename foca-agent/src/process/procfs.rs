//! The processes that Linux lists in `/proc`.

use std::collections::BTreeMap;
use std::fs;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getsid};

pub(crate) struct Process {
    pub(crate) id: Pid,
    pub(crate) name: String,
    pub(crate) group: Pid,
    parent: Pid,
    session: Pid,
    /// Distinguishes this process from a later one with the same ID.
    started_at: u64,
}

impl Process {
    fn read(id: Pid) -> Option<Self> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The name may contain anything, including parentheses.
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
        let fields: Vec<_> = rest.split(' ').take(20).collect();
        let pid = |index: usize| fields.get(index)?.parse().ok().map(Pid::from_raw);
        Some(Self {
            id,
            name: name.to_owned(),
            parent: pid(1)?,
            group: pid(2)?,
            session: pid(3)?,
            started_at: fields.get(19)?.parse().ok()?,
        })
    }

    /// Reads this process again, unless it has ended. Call this just before sending a signal.
    pub(crate) fn refresh(&self) -> Option<Self> {
        Self::read(self.id).filter(|current| current.started_at == self.started_at)
    }

    /// Kills this descendant, if possible with its group, because no fork escapes that.
    pub(crate) fn kill(&self) {
        // Within our session, it could have joined the group of a bystander.
        let _ = if self.group == self.id || getsid(None).is_ok_and(|own| own != self.session) {
            killpg(self.group, Signal::SIGKILL)
        } else {
            kill(self.id, Signal::SIGKILL)
        };
    }
}

/// Returns whether `/proc` belongs to our PID namespace. The IDs of another mean nothing here.
pub(crate) fn is_usable() -> bool {
    // `NSpid` has an ID for each namespace from that of `/proc` down to ours. Not all kernels have it.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    let ids = field("NSpid:").or_else(|| field("Pid:"));
    ids.is_some_and(|ids| ids.trim() == Pid::this().to_string())
}

/// Lists the IDs of all processes, which is much faster than reading them.
pub(crate) fn ids() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw))
}

/// Returns the descendants of `root` among `ids`, parents first.
pub(crate) fn descendants(root: Pid, ids: impl Iterator<Item = Pid>) -> Vec<Process> {
    let mut children = BTreeMap::<Pid, Vec<Process>>::new();
    for process in ids.filter_map(Process::read) {
        children.entry(process.parent).or_default().push(process);
    }

    let mut found = children.remove(&root).unwrap_or_default();
    let mut next = 0;
    while let Some(parent) = found.get(next) {
        found.extend(children.remove(&parent.id).unwrap_or_default());
        next += 1;
    }
    found
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Read as _;
    use std::os::unix::fs::symlink;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn reused_id_is_another_process() {
        let mut process = Process::read(Pid::this()).unwrap();
        assert!(process.refresh().is_some());
        process.started_at += 1;
        assert!(process.refresh().is_none());
    }

    #[test]
    fn name_cannot_pose_as_fields() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("a) S 1 1 1 (\n");
        symlink("/bin/sh", &program).unwrap();
        let mut shell = Command::new(program);
        shell.args(["-c", "echo; read -r _"]);
        let mut child = shell
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();

        let process = Process::read(Pid::from_raw(child.id().cast_signed())).unwrap();
        assert_eq!(
            (&*process.name, process.parent),
            ("a) S 1 1 1 (\n", Pid::this())
        );
        child.wait().unwrap();
    }
}
