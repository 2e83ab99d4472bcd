//! Translation of roster changes into serf's `member-*` events.
//!
//! A script knows a member only by its name and IP address, and may remove an entry by either. So a
//! name stands for one host. Its members there are the name's *holders*, and they depart before
//! those of another host join.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use foca_runtime_tokio::{ChangeKind, MemberView, RosterChange, State};

use crate::spec::{FAILED, Handler, JOIN, LEAVE, REAP, UPDATE};

/// A change of the members as handlers see them.
pub(crate) enum MemberChange {
    Joined(Arc<MemberView>),
    /// A holder may have new tags, or may have restarted at the same address.
    Stayed {
        before: Arc<MemberView>,
        after: Arc<MemberView>,
    },
    /// A holder has left, failed or lost its name. `last` has its final state and tags, if known.
    Departed {
        before: Arc<MemberView>,
        last: Arc<MemberView>,
    },
    /// A saved peer did not return after an outage.
    Missing(Arc<MemberView>),
    Forgotten(Arc<MemberView>),
}

impl MemberChange {
    /// Returns the events that this change is under the handler's filters.
    pub(crate) fn events(&self, handler: &Handler) -> Vec<(&'static str, &Arc<MemberView>)> {
        let mut events = Vec::new();
        match self {
            Self::Joined(member) => events.push((JOIN, member)),
            Self::Stayed { before, after } => {
                match (handler.accepts(before), handler.accepts(after)) {
                    (true, false) => events.push((LEAVE, before)),
                    (false, true) => events.push((JOIN, after)),
                    (true, true) | (false, false) => {}
                }
                if before.iter_tags().ne(after.iter_tags()) {
                    events.push((UPDATE, after));
                }
            }
            Self::Departed { before, .. } if !handler.accepts(before) => {}
            Self::Departed { before, last } if !handler.accepts(last) => {
                events.push((LEAVE, before));
            }
            Self::Departed { last, .. } if last.state != State::Down => events.push((LEAVE, last)),
            Self::Departed { last, .. } if last.is_me => {}
            Self::Departed { last: member, .. } | Self::Missing(member) => {
                events.push((FAILED, member));
            }
            Self::Forgotten(member) => events.push((REAP, member)),
        }
        events.retain(|(_, member)| handler.accepts(member));
        events
    }
}

/// The active members by name. A name has several if an application uses that of its host's agent,
/// or while a member that has moved is not yet declared down at its old address.
#[derive(Default)]
pub(crate) struct MemberTracker(BTreeMap<String, Vec<Arc<MemberView>>>);

impl MemberTracker {
    /// Applies the unfiltered roster changes of one update.
    pub(crate) fn apply(&mut self, roster_changes: &[RosterChange]) -> Vec<MemberChange> {
        let mut changes = Vec::new();
        let mut earlier_holders = BTreeMap::new();
        let mut departed = BTreeMap::new();
        for change in roster_changes {
            for member in change.before.iter().chain(&change.after) {
                let name = key(member);
                earlier_holders
                    .entry(name)
                    .or_insert_with_key(|name| self.holders(name));
            }
            self.replay(change);

            match (change.kind, &change.before, &change.after) {
                (ChangeKind::Failed | ChangeKind::Left, Some(before), Some(after))
                    if change.was_active() && is_same_entry(before, after) =>
                {
                    departed.insert(before.id, Arc::clone(after));
                }
                (ChangeKind::Failed, _, Some(after)) if after.is_missing() => {
                    changes.push(MemberChange::Missing(Arc::clone(after)));
                }
                (ChangeKind::Forgotten, Some(before), _) if !before.is_me => {
                    changes.push(MemberChange::Forgotten(Arc::clone(before)));
                }
                _ => {}
            }
        }

        for (name, earlier) in earlier_holders {
            let mut later = self.holders(&name);
            for before in earlier {
                if let Some(index) = later.iter().position(|it| is_same_entry(&before, it)) {
                    let after = later.remove(index);
                    changes.push(MemberChange::Stayed { before, after });
                } else {
                    let last = Arc::clone(departed.get(&before.id).unwrap_or(&before));
                    changes.push(MemberChange::Departed { before, last });
                }
            }
            changes.extend(later.into_iter().map(MemberChange::Joined));
        }
        changes
    }

    fn replay(&mut self, change: &RosterChange) {
        if let Some(before) = change.before.as_ref().filter(|_| change.was_active()) {
            let name = key(before);
            let mut members = self.0.remove(&name).unwrap_or_default();
            members.retain(|member| member.id != before.id);
            if !members.is_empty() {
                self.0.insert(name, members);
            }
        }
        if let Some(after) = change.after.as_ref().filter(|it| it.state.is_active()) {
            let members = self.0.entry(key(after)).or_default();
            members.push(Arc::clone(after));
        }
    }

    /// Returns the members with this name on one host: that of this agent if it has the name, or
    /// else that of the member that started last. If wrong clocks favour a crashed process, the
    /// name moves once that is declared down.
    pub(crate) fn holders(&self, name: &str) -> Vec<Arc<MemberView>> {
        let members = self.0.get(name).into_iter().flatten();
        let host = members
            .clone()
            .max_by_key(|member| (member.is_me, member.id.generation()))
            .map(|member| member.id.socket_addr().ip());
        members
            .filter(|member| Some(member.id.socket_addr().ip()) == host)
            .cloned()
            .collect()
    }
}

/// Returns the member's name, or its address if it has none.
pub(crate) fn key(member: &MemberView) -> String {
    match member.name() {
        "" => member.id.socket_addr().to_string(),
        name => name.to_owned(),
    }
}

/// Returns whether two members have the same name and address, as after a restart.
fn is_same_entry(a: &MemberView, b: &MemberView) -> bool {
    key(a) == key(b) && a.id.socket_addr() == b.id.socket_addr()
}
