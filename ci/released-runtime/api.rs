//! Replacement for `foca-sim/src/check/runtime/api.rs` that uses the closest APIs of version 0.1.0.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use foca_runtime::{Change, Handle, MemberView, NodeId, Update, View};

use super::process::is_candidate;

pub(super) struct Elector {
    node: Handle,
    quorum: usize,
}

impl Elector {
    pub(super) fn new(node: &Handle, quorum: usize) -> Self {
        let _ = node.leading(is_candidate);
        Self {
            node: node.clone(),
            quorum,
        }
    }

    /// Wakes immediately, because this version has no change notification.
    pub(super) fn subscribe(&mut self, waker: &Waker) {
        waker.wake_by_ref();
    }

    /// Emulates a quorum as an application would, by counting the candidates in the view.
    pub(super) fn leadership(&self) -> Option<(u64, String)> {
        let token = self.node.leading(is_candidate)?;
        let view = self.node.view();
        let candidates = view.iter().filter(|member| is_candidate(member)).count();
        (candidates >= self.quorum).then(|| (token, self.node.identity().to_string()))
    }

    pub(super) fn dissent(&self, _expected: NodeId) -> Option<String> {
        None
    }

    pub(super) fn step_down(&self) {
        self.node.step_down();
    }

    pub(super) fn rejected(&self, _stored_token: u64) {
        self.node.step_down();
    }
}

pub(super) async fn leave(node: Handle, timeout: Duration) -> bool {
    node.shut_down(timeout).await
}

pub(super) fn is_live(node: &Handle) -> bool {
    !node.has_ended()
}

/// A member's roster entry before and after a change.
type Step = (Option<Arc<MemberView>>, Option<Arc<MemberView>>);

pub(super) fn roster(view: &View) -> impl Iterator<Item = Arc<MemberView>> + use<> {
    view.all()
}

pub(super) fn roster_changes(update: &Update, filter: fn(&MemberView) -> bool) -> Vec<Step> {
    let departed = |member: &MemberView| update.view.all().find(|other| other.id == member.id);
    let steps = update.changes.iter().cloned().map(|change| match change {
        Change::Up(member) => (None, Some(member)),
        Change::Gone(member, _) => (Some(Arc::clone(&member)), departed(&member)),
        Change::Changed { from, to } => (Some(from), Some(to)),
        Change::Forgotten(member) => (Some(member), None),
        _ => (None, None),
    });
    let accepted = |entry: Option<Arc<MemberView>>| entry.filter(|member| filter(member));
    steps
        .map(|(before, after)| (accepted(before), accepted(after)))
        .collect()
}

pub(super) fn forget(node: &Handle, member: &MemberView) {
    node.forget(&member.id);
}
