//! Aggregation of the probe failures that each member reports.
//!
//! Reports name only addresses, so a failure counts for the latest member at its address. Failures
//! from before that member took the address are left out.

use std::collections::BTreeMap;

use foca_agent_api::member_ref::MemberRef;
use foca_agent_api::status::{Status, UnresponsivePeer};
use serde::Serialize;

use crate::schema::Member;

/// Age in seconds below which a probe failure counts as recent.
pub(crate) const HOUR: u64 = 3_600;

#[derive(Default)]
pub(crate) struct FailureReports {
    /// The status that each member reported, by address.
    pub(crate) statuses: BTreeMap<String, Status>,
    /// The name of the latest member at each address.
    names: BTreeMap<String, String>,
    /// The members whose address was taken under another name or none, and when, in seconds since
    /// the Unix epoch. The oldest comes first.
    predecessors: Vec<(MemberRef, f64)>,
    /// Uptime in seconds of each alive member, by address.
    uptimes: BTreeMap<String, u64>,
}

/// The failed probes between `member` and the member being diagnosed, in one direction.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct ProbeFailure {
    pub(crate) member: MemberRef,
    pub(crate) times: u64,
    /// Seconds since the latest failure.
    pub(crate) ago: u64,
}

impl FailureReports {
    /// Records an `up` event of the history. Call it for the oldest first.
    pub(crate) fn add_arrival(&mut self, member: &MemberRef, time: f64) {
        let before = self.member_ref(&member.addr);
        if self.names.contains_key(&member.addr) && !before.is_same_member(member) {
            self.predecessors.push((before, time));
        }
        self.set_name(member);
    }

    /// Records the name of the member that is already at this address. Its failures stay its own.
    pub(crate) fn set_name(&mut self, member: &MemberRef) {
        self.names.insert(member.addr.clone(), member.name.clone());
    }

    /// Records the current member list. Call it after adding the history.
    pub(crate) fn add_members(&mut self, members: &[Member], now: f64) {
        // An address can have an active member and several departed ones, which come oldest first.
        for member in members.iter().rev() {
            let addr = &member.addr;
            let is_active = matches!(&*member.state, "alive" | "suspect");
            if is_active || !self.names.contains_key(addr) {
                self.names.insert(addr.clone(), member.name.clone());
            }
            if member.state == "alive" {
                let uptime = (now as u64).saturating_sub(member.generation / 1_000);
                self.uptimes.insert(addr.clone(), uptime);
            }
        }
    }

    /// Removes the failures that may concern an earlier member at their address. `queried` is when
    /// the statuses were requested.
    pub(crate) fn remove_inherited(&mut self, queried: f64) {
        // A member that arrived without a name can turn out to be its own predecessor.
        let mut reused = BTreeMap::new();
        for (before, time) in &self.predecessors {
            if !self.member_ref(&before.addr).is_same_member(before) {
                reused.insert(&before.addr, *time);
            }
        }

        for status in self.statuses.values_mut() {
            status.silent.retain(|silent| {
                // `ago` is rounded down.
                let earliest = queried - silent.ago as f64 - 1.0;
                let reused = reused.get(&silent.addr.to_string());
                reused.is_none_or(|reused| *reused < earliest)
            });
        }
    }

    /// Returns the members whose probes of `addr` went unanswered, most recent failure first.
    pub(crate) fn to(&self, addr: &str) -> Vec<ProbeFailure> {
        let mut failures: Vec<ProbeFailure> = self
            .all_failures()
            .filter(|(_, silent)| silent.addr.to_string() == addr)
            .map(|(from, silent)| self.failure(from, silent))
            .collect();
        failures.sort_by_key(|failure| failure.ago);
        failures
    }

    /// Returns the members that did not respond to probes from `addr`, most recent failure first.
    pub(crate) fn from(&self, addr: &str) -> Vec<ProbeFailure> {
        let own = self.all_failures().filter(|(from, _)| *from == addr);
        own.map(|(_, silent)| self.failure(&silent.addr.to_string(), silent))
            .collect()
    }

    /// Returns the names of the alive members that only the member at `addr` has recently failed to
    /// probe. Such failures suggest that the fault lies with that prober.
    pub(crate) fn unreachable_only_from(&self, addr: &str) -> Vec<String> {
        // Ignore departed members and failures from before a restart. Often only one peer fails to
        // probe a crashed member, because the others stop probing once they are notified.
        let uptime = |silent: &UnresponsivePeer| self.uptimes.get(&silent.addr.to_string());
        let is_recent = |silent: &UnresponsivePeer| {
            uptime(silent).is_some_and(|uptime| silent.ago < HOUR.min(*uptime))
        };
        let recent = || self.all_failures().filter(|(_, silent)| is_recent(silent));
        let own = recent().filter(|(from, _)| *from == addr);
        let is_only_reporter = |silent: &UnresponsivePeer| {
            !recent().any(|(from, other)| from != addr && other.addr == silent.addr)
        };
        own.filter(|(_, silent)| is_only_reporter(silent))
            .map(|(_, silent)| self.member_ref(&silent.addr.to_string()).label().to_owned())
            .collect()
    }

    /// Iterates over all probe failures, each with the address of the member that reported it.
    fn all_failures(&self) -> impl Iterator<Item = (&str, &UnresponsivePeer)> {
        let all = self.statuses.iter();
        all.flat_map(|(from, status)| status.silent.iter().map(move |failure| (&**from, failure)))
    }

    fn failure(&self, addr: &str, silent: &UnresponsivePeer) -> ProbeFailure {
        ProbeFailure {
            member: self.member_ref(addr),
            times: silent.times,
            ago: silent.ago,
        }
    }

    /// Returns the latest member at `addr`.
    pub(crate) fn member_ref(&self, addr: &str) -> MemberRef {
        MemberRef {
            addr: addr.to_owned(),
            name: self.names.get(addr).cloned().unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_member_hides_earlier_failures() {
        let addr = "10.0.0.2:7946";
        for (names, ago, is_kept) in [
            (["web", "cache"], 60, false),
            (["web", "cache"], 40, true),
            (["web", ""], 60, false),
            (["web", "web"], 60, true),
            (["", ""], 60, true),
        ] {
            let mut reports = FailureReports::default();
            for (name, time) in names.into_iter().zip([0.0, 50.0]) {
                let (addr, name) = (addr.to_owned(), name.to_owned());
                reports.add_arrival(&MemberRef { addr, name }, time);
            }
            let status = format!(r#"{{"silent":[["{addr}",1,{ago}]]}}"#);
            let status = serde_json::from_str(&status).expect("valid");
            reports.statuses.insert("10.0.0.1:7946".to_owned(), status);
            reports.remove_inherited(100.0);
            assert_eq!(reports.to(addr).len(), usize::from(is_kept), "{names:?}");
        }
    }

    #[test]
    fn a_late_name_decides_whether_the_member_has_changed() {
        let addr = "10.0.0.2:7946";
        let member = |name: &str| MemberRef {
            addr: addr.to_owned(),
            name: name.to_owned(),
        };
        // Each arrives without a name, at 0, 30 and 60 s.
        for (names, ago, is_kept) in [
            (["web", "web", "web"], 80, true),
            (["web", "", "web"], 80, true),
            (["web", "web", "cache"], 50, false),
            (["web", "web", ""], 50, false),
            (["web", "cache", "cache"], 50, true),
            (["web", "cache", "cache"], 80, false),
            (["web", "cache", "web"], 50, false),
        ] {
            let mut reports = FailureReports::default();
            for (name, time) in names.into_iter().zip([0.0, 30.0, 60.0]) {
                reports.add_arrival(&member(""), time);
                reports.set_name(&member(name));
            }
            let status = format!(r#"{{"silent":[["{addr}",1,{ago}]]}}"#);
            let status = serde_json::from_str(&status).expect("valid");
            reports.statuses.insert("10.0.0.1:7946".to_owned(), status);
            reports.remove_inherited(100.0);
            assert_eq!(reports.to(addr).len(), usize::from(is_kept), "{names:?}");
        }
    }

    #[test]
    fn finds_the_faulty_member() {
        let addr = |n: u16| format!("10.0.0.{n}:7946");
        let mut failures = FailureReports::default();
        // Member 4 cannot reach its peers, and member 2 crashed a while ago. Only member 4 noticed
        // that member 6 is down and that member 7 restarted.
        for (from, silent) in [
            (1, vec![(2, 1, 90)]),
            (3, vec![(2, 1, 80)]),
            (
                4,
                vec![
                    (1, 6, 7),
                    (3, 2, 8),
                    (2, 3, 70),
                    (5, 1, HOUR),
                    (6, 1, 9),
                    (7, 1, 10),
                ],
            ),
        ] {
            let silent = silent.into_iter().map(|(n, times, ago)| UnresponsivePeer {
                addr: addr(n).parse().expect("an address"),
                times,
                ago,
            });
            let status = Status {
                silent: silent.collect(),
                ..Status::default()
            };
            failures.statuses.insert(addr(from), status);
            failures.names.insert(addr(from), format!("db{from}"));
        }
        failures.uptimes = [1, 2, 3, 4, 5].map(|n| (addr(n), 2 * HOUR)).into();
        failures.uptimes.insert(addr(7), 5);
        let named = |failures: Vec<ProbeFailure>| -> Vec<(String, u64)> {
            let named = failures.into_iter();
            named
                .map(|failure| (failure.member.label().to_owned(), failure.times))
                .collect()
        };
        let expected = [("db4", 3), ("db3", 1), ("db1", 1)];
        assert_eq!(
            named(failures.to(&addr(2))),
            expected.map(|(name, times)| (name.to_owned(), times))
        );
        assert_eq!(named(failures.from(&addr(1))), [(addr(2), 1)]);
        assert_eq!(failures.unreachable_only_from(&addr(4)), ["db1", "db3"]);
        assert!(failures.unreachable_only_from(&addr(1)).is_empty());
    }
}
