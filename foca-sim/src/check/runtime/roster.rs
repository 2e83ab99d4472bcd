//! Checks for the `roster-replay` and `retention` invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use foca_runtime::{MemberView, RosterChange, State, Update};

use super::invariant::Invariant;

type Entries = BTreeMap<(SocketAddr, u64), Arc<MemberView>>;

/// The member filters under test: one that matches all members, one whose result changes as members
/// update their metadata tags, and one that also matches members whose tags are missing.
const FILTERS: [fn(&MemberView) -> bool; 3] = [|_| true, is_worker, |member| !is_worker(member)];

#[derive(Default)]
pub(super) struct Replicas {
    replayed: [Entries; FILTERS.len()],
    /// The listed members, active and departed, as of the most recent update.
    last: Entries,
}

impl Replicas {
    /// Applies an update to the local copies of the member list and returns any violated
    /// invariants. `forgotten` holds the names of the members that the application asked to forget.
    pub(super) fn check(
        &mut self,
        update: &Update,
        forgotten: &BTreeSet<String>,
    ) -> Vec<(Invariant, String)> {
        let mut violations = Vec::new();
        let roster: Entries = update
            .view
            .roster()
            .filter(|member| !member.is_pending())
            .map(|member| (key(&member), member))
            .collect();

        // Replaying the changes must yield the roster, under each filter.
        for (replica, filter) in self.replayed.iter_mut().zip(FILTERS) {
            let mut is_consistent = true;
            for RosterChange { before, after, .. } in update.roster_changes(filter) {
                is_consistent &=
                    before.is_none_or(|before| replica.remove(&key(&before)) == Some(before));
                is_consistent &=
                    after.is_none_or(|after| replica.insert(key(&after), after).is_none());
            }
            if !is_consistent
                || !replica
                    .values()
                    .eq(roster.values().filter(|member| filter(member)))
            {
                let seen = format!("replays {:?} for {:?}", replica.values(), roster.values());
                violations.push((Invariant::RosterReplay, seen));
            }
        }

        // No run reaches the retention time or size limit, so every other name must stay listed.
        let own_name = self
            .last
            .values()
            .find(|member| member.is_me)
            .map(|me| me.name());
        for before in self.last.values() {
            let name = before.name();
            if name.is_empty() || Some(name) == own_name || forgotten.contains(name) {
                continue;
            }
            let is_kept = match roster.get(&key(before)) {
                Some(after) if [before.state, after.state] == [State::Down; 2] => {
                    after.name() == name
                }
                Some(_) | None => roster.values().any(|member| member.name() == name),
            };
            if !is_kept {
                violations.push((Invariant::Retention, format!("no longer lists {name}")));
            }
        }

        self.last = roster;
        violations
    }
}

fn key(member: &MemberView) -> (SocketAddr, u64) {
    (member.id.socket_addr(), member.id.generation())
}

pub(super) fn is_worker(member: &MemberView) -> bool {
    member.tag("role") == "worker"
}
