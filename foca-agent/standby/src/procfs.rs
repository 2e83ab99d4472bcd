//! The processes that Linux lists in `/proc`.

use std::path::Path;
use std::{fs, iter};

use nix::unistd::Pid;

pub(crate) struct Process {
    pub(crate) id: Pid,
    pub(crate) name: String,
    pub(crate) group: Pid,
    pub(crate) parent: Pid,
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
            started_at: fields.get(19)?.parse().ok()?,
        })
    }

    /// Reads this process again, unless it has ended. Call this just before sending a signal.
    pub(crate) fn refresh(&self) -> Option<Self> {
        Self::read(self.id).filter(|current| current.started_at == self.started_at)
    }
}

/// Returns whether `/proc` lists children, and belongs to our PID namespace. The IDs of another
/// mean nothing here.
pub(crate) fn is_usable() -> bool {
    // `NSpid` has an ID for each namespace from that of `/proc` down to ours. Not all kernels have
    // it.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    let ids = field("NSpid:").or_else(|| field("Pid:"));
    cfg!(target_os = "linux")
        && ids.is_some_and(|ids| ids.trim() == Pid::this().to_string())
        && Path::new("/proc/thread-self/children").exists()
}

/// Walks the descendants of a subreaper, however many other processes the host has. Each is read
/// just before it is yielded. One that starts or loses its parent meanwhile may be missed.
pub(crate) fn descendants(root: Pid) -> impl Iterator<Item = Process> {
    let mut pending = Vec::new();
    let mut latest = root;
    iter::from_fn(move || {
        pending.extend(children(latest).into_iter().map(|child| (child, latest)));
        loop {
            let (id, parent) = pending.pop()?;
            // With any other parent, the ID may have been reused since it was listed.
            if let Some(process) = Process::read(id)
                && [parent, root].contains(&process.parent)
            {
                latest = id;
                return Some(process);
            }
        }
    })
}

fn children(parent: Pid) -> Vec<Pid> {
    // Each thread lists the children that it started, with a space after each.
    let threads = fs::read_dir(format!("/proc/{parent}/task")).into_iter();
    let read = |thread: fs::DirEntry| fs::read_to_string(thread.path().join("children")).ok();
    let text: String = threads.flatten().flatten().filter_map(read).collect();
    text.split(' ')
        .flat_map(str::parse)
        .map(Pid::from_raw)
        .collect()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Read as _;
    use std::os::unix::fs::symlink;
    use std::process::{Command, Stdio};

    use foca_runtime_support::skip::require;

    use super::*;

    #[test]
    fn reused_id_is_another_process() {
        let mut process = Process::read(Pid::this()).unwrap();
        assert!(process.refresh().is_some());
        process.started_at += 1;
        assert!(process.refresh().is_none());
    }

    #[test]
    fn child_of_any_thread_is_found_whatever_its_name() {
        let children = "/proc/thread-self/children";
        if !require(children, Path::new(children).exists()) {
            return;
        }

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

        let id = Pid::from_raw(child.id().cast_signed());
        let process = descendants(Pid::this()).find(|it| it.id == id).unwrap();
        assert_eq!(
            (&*process.name, process.parent),
            ("a) S 1 1 1 (\n", Pid::this())
        );
        child.wait().unwrap();
    }
}
