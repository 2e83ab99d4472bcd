//! Aggregation of the probe failures that each member reports.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::client::responses::Who;
use crate::daemon::status::{Silent, Status};

/// Age in seconds below which a probe failure counts as recent.
pub(crate) const HOUR: u64 = 3_600;

#[derive(Default)]
pub(crate) struct Gaps {
    /// The status that each member reported, by address.
    pub(crate) said: BTreeMap<String, Status>,
    /// Member names, by address.
    pub(crate) names: BTreeMap<String, String>,
    /// Uptime in seconds of each alive member, by address.
    pub(crate) alive: BTreeMap<String, u64>,
}

/// Failed probes to or from one member.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Gap {
    pub(crate) member: Who,
    pub(crate) times: u64,
    /// Seconds since the latest failure.
    pub(crate) ago: u64,
}

impl Gaps {
    /// Returns the members that failed to probe `addr`, most recent first.
    pub(crate) fn to(&self, addr: &str) -> Vec<Gap> {
        let mut gaps: Vec<Gap> = self
            .silences()
            .filter(|(_, silent)| silent.0.to_string() == addr)
            .map(|(from, silent)| self.gap(from, silent))
            .collect();
        gaps.sort_by_key(|gap| gap.ago);
        gaps
    }

    /// Returns the members that `addr` failed to probe, most recent first.
    pub(crate) fn from(&self, addr: &str) -> Vec<Gap> {
        let own = self.silences().filter(|(from, _)| *from == addr);
        own.map(|(_, silent)| self.gap(&silent.0.to_string(), silent))
            .collect()
    }

    /// Returns the names of the alive members that only `addr` recently failed to probe. Such
    /// failures suggest that the fault is at `addr`.
    pub(crate) fn to_nobody_but(&self, addr: &str) -> Vec<String> {
        // Ignore departed members and failures from before a restart. Often only one peer fails to
        // probe a crashed member, because the others stop probing once they are notified.
        let runs = |silent: &Silent| self.alive.get(&silent.0.to_string());
        let is_late = |silent: &Silent| runs(silent).is_some_and(|runs| silent.2 < HOUR.min(*runs));
        let lately = || self.silences().filter(|(_, silent)| is_late(silent));
        let own = lately().filter(|(from, _)| *from == addr);
        let is_alone =
            |silent: &Silent| !lately().any(|(from, other)| from != addr && other.0 == silent.0);
        own.filter(|(_, silent)| is_alone(silent))
            .map(|(_, silent)| self.who(&silent.0.to_string()).called().to_owned())
            .collect()
    }

    /// Iterates over all probe failures, each with the address of the member that reported it.
    fn silences(&self) -> impl Iterator<Item = (&str, &Silent)> {
        let all = self.said.iter();
        all.flat_map(|(from, status)| status.silent.iter().map(move |it| (&**from, it)))
    }

    fn gap(&self, addr: &str, silent: &Silent) -> Gap {
        Gap {
            member: self.who(addr),
            times: silent.1,
            ago: silent.2,
        }
    }

    fn who(&self, addr: &str) -> Who {
        Who {
            addr: addr.to_owned(),
            name: self.names.get(addr).cloned().unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_with_a_fault_is_found() {
        let addr = |n: u16| format!("10.0.0.{n}:7946");
        let mut gaps = Gaps::default();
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
            let silent = silent
                .into_iter()
                .map(|(n, times, ago)| Silent(addr(n).parse().expect("an address"), times, ago));
            let status = Status {
                silent: silent.collect(),
                ..Status::default()
            };
            gaps.said.insert(addr(from), status);
            gaps.names.insert(addr(from), format!("db{from}"));
        }
        gaps.alive = [1, 2, 3, 4, 5].map(|n| (addr(n), 2 * HOUR)).into();
        gaps.alive.insert(addr(7), 5);
        let named = |gaps: Vec<Gap>| -> Vec<(String, u64)> {
            let named = gaps.into_iter();
            named
                .map(|it| (it.member.called().to_owned(), it.times))
                .collect()
        };
        let expected = [("db4", 3), ("db3", 1), ("db1", 1)];
        assert_eq!(
            named(gaps.to(&addr(2))),
            expected.map(|(name, times)| (name.to_owned(), times))
        );
        assert_eq!(named(gaps.from(&addr(1))), [(addr(2), 1)]);
        assert_eq!(gaps.to_nobody_but(&addr(4)), ["db1", "db3"]);
        assert!(gaps.to_nobody_but(&addr(1)).is_empty());
    }
}
