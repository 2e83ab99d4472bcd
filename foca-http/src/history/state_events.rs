//! The events, such as `up` or `down`, that report a change of the roster.

use foca_runtime::{Addressable, ChangeKind, MemberView, RosterChange, State};

/// A destination of events. The two differ only as described here.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum EventSink {
    /// The history of `/v1/events`.
    History,
    /// The agent's log. It also has `restarted` before `up` if a departed member returns at its
    /// address, and the departures of members that it has not reported as `up`.
    Log,
}

impl EventSink {
    /// Returns the names of the events for a change of a peer, each with the member it concerns.
    #[must_use]
    pub fn events<I: Addressable>(
        self,
        change: &RosterChange<I>,
    ) -> Vec<(&'static str, &MemberView<I>)> {
        let member = change.member();
        let is_log = self == Self::Log;
        let mut events = match (change.kind, change.before.as_deref()) {
            (ChangeKind::Updated, Some(before)) if before.state == member.state => {
                return Vec::new();
            }
            (ChangeKind::Updated, _) if member.state == State::Alive => vec![("refuted", member)],
            (ChangeKind::Updated, _) => Vec::new(),
            (ChangeKind::Joined, Some(before))
                if is_log && before.id != member.id && before.id.addr() == member.id.addr() =>
            {
                vec![("restarted", member), ("up", member)]
            }
            (ChangeKind::Joined, _) => vec![("up", member)],
            (ChangeKind::Restarted, _) => vec![("restarted", member)],
            (ChangeKind::Moved, Some(before)) => vec![("replaced", before), ("up", member)],
            (ChangeKind::Replaced, _) => return vec![("replaced", member)],
            (ChangeKind::Failed, _) if is_log || change.was_active() || member.is_missing() => {
                vec![("down", member)]
            }
            (ChangeKind::Left, _) if is_log || change.was_active() => vec![("left", member)],
            _ => return Vec::new(),
        };
        // A member can also be suspect already when this node learns of it.
        events.extend((member.state == State::Suspect).then_some(("suspect", member)));
        events
    }
}

#[cfg(test)]
mod tests {
    use foca_runtime::{NodeId, View};

    use super::*;

    #[test]
    fn only_the_log_reports_restarts_after_failures_and_unseen_departures() {
        let id = |generation| NodeId::new(([10, 0, 0, 1], 7946).into(), generation);
        let none = View::from_iter([]);
        let changes = |from: &View, to: &View| to.roster_changes_since(from, |_| true).remove(0);
        let failed = changes(&View::from_iter([id(1)]), &none);
        let joined = changes(&none, &View::from_iter([id(2)]));
        let mut returned = joined.clone();
        returned.before.clone_from(&failed.after);
        let mut unseen = failed.clone();
        unseen.before = None;
        for (change, history, log) in [
            (&joined, "up", "up"),
            (&failed, "down", "down"),
            (&returned, "up", "restarted up"),
            (&unseen, "", "down"),
        ] {
            let events = [EventSink::History, EventSink::Log].map(|sink| {
                sink.events(change)
                    .iter()
                    .map(|(event, _)| *event)
                    .collect::<Vec<_>>()
                    .join(" ")
            });
            assert_eq!(events, [history, log]);
        }
    }
}
