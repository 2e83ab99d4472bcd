//! The processes of a service, and how to signal them.

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use crate::procfs;
use crate::procfs::Process;

/// A command's process group, and the other descendants of its subreaper.
pub(crate) struct Tree {
    /// `None` once the group has been empty, because its ID may be reused.
    group: Option<Pid>,
    /// The subreaper. `None` if we cannot find its descendants, or once it has exited.
    pub(crate) root: Option<Pid>,
    /// The processes outside the group whose SIGTERM is still left to their parents.
    spared: Vec<Process>,
}

impl Tree {
    pub(crate) fn new(group: Pid, subreaper: Pid) -> Self {
        Self {
            group: Some(group),
            root: procfs::is_usable().then_some(subreaper),
            spared: Vec::new(),
        }
    }

    /// Signals the group, or with `None` only checks it. Fails with `ESRCH` once it has been empty.
    pub(crate) fn signal_group(&mut self, signal: Option<Signal>) -> nix::Result<()> {
        let outcome = killpg(self.group.ok_or(Errno::ESRCH)?, signal);
        if outcome == Err(Errno::ESRCH) {
            self.group = None;
        }
        outcome
    }

    pub(crate) fn has_group(&mut self) -> bool {
        self.signal_group(None) != Err(Errno::ESRCH)
    }

    pub(crate) fn descendants(&self) -> impl Iterator<Item = Process> + use<> {
        self.root.into_iter().flat_map(procfs::descendants)
    }

    /// Sends `signal` to each process once. Outside the group, it leaves SIGTERM to the parents.
    pub(crate) fn signal(&mut self, signal: Signal) {
        // List first, to spare what the service starts in order to clean up.
        let mut outside: Vec<_> = self.descendants().collect();
        let _ = self.signal_group(Some(signal));

        // A second SIGTERM makes many programs skip their cleanup.
        outside.retain(|listed| {
            listed
                .refresh()
                .is_some_and(|it| Some(it.group) != self.group)
        });
        if signal == Signal::SIGTERM {
            // A worker gives its job another group so that the job can finish.
            self.spared = outside;
        } else {
            for process in outside {
                let _ = kill(process.id, signal);
            }
        }
    }

    /// Sends each SIGTERM that was left to a parent, and can no longer be expected from it.
    pub(crate) fn terminate_orphans(&mut self) {
        let has_group = self.has_group();
        self.spared.retain(|listed| {
            let Some(Process { id, parent, .. }) = listed.refresh() else {
                return false;
            };
            // An orphan goes to our subreaper, or to one in the service, such as `tini -s`.
            let is_due = !has_group || Some(parent) == self.root || parent != listed.parent;
            if is_due {
                let _ = kill(id, Signal::SIGTERM);
            }
            !is_due
        });
    }
}
