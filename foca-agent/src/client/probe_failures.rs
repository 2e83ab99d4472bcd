//! Which members did not answer which others, as each member reports it.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::client::responses::Who;
use crate::daemon::status::{Silent, Status};

/// Seconds of what counts as the present.
pub(crate) const HOUR: u64 = 3_600;

#[derive(Default)]
pub(crate) struct Gaps {
    /// What members say, by their addresses.
    pub(crate) said: BTreeMap<String, Status>,
    /// Those of all members, by their addresses.
    pub(crate) names: BTreeMap<String, String>,
    /// For how many seconds those that are alive have run, by their addresses.
    pub(crate) alive: BTreeMap<String, u64>,
}

/// A member that gave another one no answer, or got none.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Gap {
    pub(crate) member: Who,
    pub(crate) times: u64,
    /// Seconds since the last time.
    pub(crate) ago: u64,
}

impl Gaps {
    /// Who got no answer from this member, the latest first.
    pub(crate) fn to(&self, addr: &str) -> Vec<Gap> {
        let mut gaps: Vec<Gap> = self
            .silences()
            .filter(|(_, silent)| silent.0.to_string() == addr)
            .map(|(from, silent)| self.gap(from, silent))
            .collect();
        gaps.sort_by_key(|gap| gap.ago);
        gaps
    }

    /// Who gave this member no answer, the latest first.
    pub(crate) fn from(&self, addr: &str) -> Vec<Gap> {
        let own = self.silences().filter(|(from, _)| *from == addr);
        own.map(|(_, silent)| self.gap(&silent.0.to_string(), silent))
            .collect()
    }

    /// Who is alive and lately gave an answer to all but this member. Then the fault is with this one.
    pub(crate) fn to_nobody_but(&self, addr: &str) -> Vec<String> {
        // If a member goes, the first one that asks it tells the others, which do not ask any more.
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

    /// Each member with each that gave it no answer.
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
        // The fourth gets no answer from the others, and the second has crashed a while ago. Only the fourth noticed that
        // the sixth is down, and that the seventh restarted.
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
