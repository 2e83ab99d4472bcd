//! The scenario runner's time-ordered action queue.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::Instant;

/// An action of the runner.
#[derive(Clone, Debug)]
pub(super) enum Act {
    /// Start a member and make it join.
    Start(usize),
    /// Give a running member the full member list.
    Meet(usize),
    /// Retry the join if the process still has no peers.
    Ask {
        member: usize,
        process: u64,
        unanswered: u32,
    },
    /// Report progress during the warm-up, without affecting the measurements.
    Watch,
    /// End the warm-up and start measuring.
    WarmedUp,
    /// Record a sample of the cluster state.
    Sample,
    /// Start a fault. `due` is its scheduled time before the random delay.
    Begin { fault: usize, due: Instant },
    /// End a fault occurrence.
    End { token: u64 },
    /// Restart a stopped member with this generation.
    Return { member: usize, generation: u16 },
    /// Remove a process whose grace period for leaving has expired.
    Gone { member: usize, process: u64 },
}

impl Act {
    /// Returns whether the action starts a member, or starts or ends a fault.
    const fn is_change(&self) -> bool {
        matches!(
            self,
            Self::Start(_) | Self::Begin { .. } | Self::End { .. } | Self::Return { .. }
        )
    }
}

#[derive(Default)]
pub(super) struct Queue {
    acts: BTreeMap<(Instant, u64), Act>,
    pushed: u64,
    changes: usize,
}

impl Queue {
    /// Schedules an action. Actions at the same instant run in insertion order.
    pub(super) fn push(&mut self, at: Instant, act: Act) {
        self.changes += usize::from(act.is_change());
        self.pushed += 1;
        self.acts.insert((at, self.pushed), act);
    }

    /// Removes and returns the next action, unless it is later than `until`.
    pub(super) fn pop(&mut self, until: Instant) -> Option<(Instant, Act)> {
        let next = self
            .acts
            .first_entry()
            .filter(|next| next.key().0 <= until)?;
        let ((at, _), act) = next.remove_entry();
        self.changes -= usize::from(act.is_change());
        Some((at, act))
    }

    /// Returns whether any member start, fault start or fault end is still pending.
    pub(super) const fn has_changes(&self) -> bool {
        self.changes > 0
    }
}

/// How long a leaving process keeps running to send its leave notice.
pub(super) const GOODBYE: Duration = Duration::from_secs(5);

/// Member starts are spread over this window, so that their timers are not synchronized.
pub(super) const START_WITHIN: Duration = Duration::from_secs(1);
