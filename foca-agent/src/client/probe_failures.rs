//! Aggregation of the probe failures that each member reports.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::client::schema::MemberRef;
use crate::peer_api::status::{Status, UnresponsivePeer};

/// Age in seconds below which a probe failure counts as recent.
pub(crate) const HOUR: u64 = 3_600;

#[derive(Default)]
pub(crate) struct FailureReports {
    /// The status that each member reported, by address.
    pub(crate) statuses: BTreeMap<String, Status>,
    /// Member names, by address.
    pub(crate) names: BTreeMap<String, String>,
    /// Uptime in seconds of each alive member, by address.
    pub(crate) uptimes: BTreeMap<String, u64>,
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

    fn member_ref(&self, addr: &str) -> MemberRef {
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
