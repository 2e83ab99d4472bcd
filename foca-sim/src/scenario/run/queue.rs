//! The scenario runner's time-ordered action queue.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::Instant;

/// An action of the runner.
#[derive(Clone, Debug)]
pub(super) enum Action {
    /// Start a member and make it join.
    Start(usize),
    /// Give a running member the full member list.
    Introduce(usize),
    /// Retry the join if the process still has no peers.
    RetryJoin {
        member: usize,
        process: u64,
        attempts: u32,
    },
    /// Report progress during the warm-up, without affecting the measurements.
    WarmUpProgress,
    /// End the warm-up and start measuring.
    WarmedUp,
    /// Record a sample of the cluster state.
    Sample,
    /// Start a fault. `due` is its scheduled time before the random delay.
    StartFault { fault: usize, due: Instant },
    /// End a fault occurrence.
    EndFault { token: u64 },
    /// Restart a stopped member with this generation.
    Return { member: usize, generation: u16 },
    /// Remove a process whose grace period for leaving has expired.
    Exit { member: usize, process: u64 },
}

impl Action {
    /// Returns whether the action starts a member, or starts or ends a fault.
    const fn is_change(&self) -> bool {
        matches!(
            self,
            Self::Start(_) | Self::StartFault { .. } | Self::EndFault { .. } | Self::Return { .. }
        )
    }
}

#[derive(Default)]
pub(super) struct Queue {
    actions: BTreeMap<(Instant, u64), Action>,
    pushed: u64,
    changes: usize,
}

impl Queue {
    /// Schedules an action. Actions at the same instant run in insertion order.
    pub(super) fn push(&mut self, at: Instant, action: Action) {
        self.changes += usize::from(action.is_change());
        self.pushed += 1;
        self.actions.insert((at, self.pushed), action);
    }

    /// Removes and returns the next action, unless it is later than `until`.
    pub(super) fn pop(&mut self, until: Instant) -> Option<(Instant, Action)> {
        let next = self
            .actions
            .first_entry()
            .filter(|next| next.key().0 <= until)?;
        let ((at, _), action) = next.remove_entry();
        self.changes -= usize::from(action.is_change());
        Some((at, action))
    }

    /// Returns whether any member start, fault start or fault end is still pending.
    pub(super) const fn has_changes(&self) -> bool {
        self.changes > 0
    }
}

/// How long a leaving process keeps running to send its leave notice.
pub(super) const LEAVE_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Length of the window over which the members' start times are spread, so that their timers are
/// not synchronized.
pub(super) const START_WITHIN: Duration = Duration::from_secs(1);
