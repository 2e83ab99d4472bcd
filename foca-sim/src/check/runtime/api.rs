//! Wrappers for the `foca-runtime` functions that did not exist in version 0.1.0.

use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use foca_runtime::{Election, Handle, Liveness, MemberView, NodeId, Update, View};

use super::process::{is_candidate, poll_once};

/// An application's handle on the leader election.
pub(super) struct Elector(Election);

impl Elector {
    pub(super) fn new(node: &Handle, quorum: usize) -> Self {
        Self(node.election(is_candidate).quorum(quorum))
    }

    /// Consumes pending election changes and registers `waker` for the next change.
    pub(super) fn subscribe(&mut self, waker: &Waker) {
        while poll_once(self.0.changed(), waker) == Poll::Ready(Ok(())) {}
    }

    /// Returns the fencing token and the string that identifies its holder, or `None` if this node
    /// is not the leader.
    pub(super) fn leadership(&self) -> Option<(u64, String)> {
        let leadership = self.0.leadership()?;
        Some((leadership.token, leadership.holder))
    }

    /// Describes the leader that this node sees, if it differs from `expected`.
    pub(super) fn dissent(&self, expected: NodeId) -> Option<String> {
        let named = self.0.leader().map(|member| member.id);
        (named != Some(expected)).then(|| format!("{named:?}"))
    }

    pub(super) fn step_down(&self) {
        self.0.step_down();
    }

    pub(super) fn rejected(&self, stored_token: u64) {
        self.0.rejected(stored_token);
    }
}

/// Leaves gracefully and stops the driver. Returns whether the leave succeeded.
pub(super) async fn leave(node: Handle, timeout: Duration) -> bool {
    node.leave_gracefully(timeout).await.is_ok()
}

pub(super) fn is_live(node: &Handle) -> bool {
    node.liveness() == Liveness::Live
}

/// A member's roster entry before and after a change.
type Step = (Option<Arc<MemberView>>, Option<Arc<MemberView>>);

pub(super) fn roster(view: &View) -> impl Iterator<Item = Arc<MemberView>> + use<> {
    view.roster().filter(|member| !member.is_pending())
}

pub(super) fn roster_changes(update: &Update, filter: fn(&MemberView) -> bool) -> Vec<Step> {
    let changes = update.roster_changes(filter).into_iter();
    changes
        .map(|change| (change.before, change.after))
        .collect()
}

pub(super) fn forget(node: &Handle, member: &MemberView) {
    node.forget_member(member.name(), &member.id);
}
