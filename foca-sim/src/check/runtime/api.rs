//! The calls that version 0.1.0 of the runtime lacks.
//!
//! `ci/invariants-on-released` replaces this file, to show that the invariants fail on that version.

use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use foca_runtime::{Election, Handle, Liveness, MemberView, NodeId, Update, View};

use super::process::{is_candidate, poll_once};

/// The election object of an application.
pub(super) struct Elector(Election);

impl Elector {
    pub(super) fn new(node: &Handle, quorum: usize) -> Self {
        Self(node.election(is_candidate).quorum(quorum))
    }

    /// Consumes pending changes. `waker` is woken by the next one.
    pub(super) fn subscribe(&mut self, waker: &Waker) {
        while poll_once(self.0.changed(), waker) == Poll::Ready(Ok(())) {}
    }

    /// The token and the holder, while this node leads.
    pub(super) fn leadership(&self) -> Option<(u64, String)> {
        let leadership = self.0.leadership()?;
        Some((leadership.token, leadership.holder))
    }

    /// The member that this node names as the leader, if that is not the expected one.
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

/// Leaves the cluster and ends the driver. Returns whether the node reports success.
pub(super) async fn leave(node: Handle, timeout: Duration) -> bool {
    node.leave_gracefully(timeout).await.is_ok()
}

pub(super) fn is_live(node: &Handle) -> bool {
    node.liveness() == Liveness::Live
}

/// The entries of a member before and after a change.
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
