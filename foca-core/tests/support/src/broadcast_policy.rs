//! The custom broadcast policy of all tests.
//!
//! Its behaviour is selected at run time, because each additional policy type would compile the
//! whole protocol again.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use foca_core::{Broadcasts, NoBroadcasts, Verdict};

use crate::Id;

/// A configurable broadcast policy. The default behaves like `NoBroadcasts`.
#[derive(Debug)]
pub struct Policy<I = Id> {
    rule: Rule,
    /// Every broadcast passed to a [`Policy::versions`] policy, with its sender.
    pub received: Vec<(Vec<u8>, Option<I>)>,
    /// The latest version seen for each subject.
    pub latest: BTreeMap<u8, u8>,
    /// Peers to which no broadcasts are sent.
    pub opted_out: Vec<I>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Rule {
    Nothing,
    Everything,
    Versions,
    Ordered,
}

impl<I> Policy<I> {
    const fn new(rule: Rule) -> Self {
        Self {
            rule,
            received: Vec::new(),
            latest: BTreeMap::new(),
            opted_out: Vec::new(),
        }
    }

    /// Creates a policy that spreads every broadcast and never replaces a queued broadcast.
    pub const fn everything() -> Self {
        Self::new(Rule::Everything)
    }

    /// Creates a policy for broadcasts of the form `[subject, version, padding..]`. A later version
    /// replaces an earlier version, and version 0 is malformed.
    pub const fn versions() -> Self {
        Self::new(Rule::Versions)
    }

    /// Creates a policy that orders all broadcasts by their first byte, as a derived `PartialOrd`
    /// would.
    pub const fn ordered() -> Self {
        Self::new(Rule::Ordered)
    }
}

impl<I> Default for Policy<I> {
    fn default() -> Self {
        Self::new(Rule::Nothing)
    }
}

/// A broadcast key: subject and version. Only keys with the same subject are ordered.
#[derive(Debug, PartialEq)]
pub struct Version(Option<u8>, u8);

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (self.0.is_some() && self.0 == other.0).then(|| self.1.cmp(&other.1))
    }
}

impl<I: Clone + PartialEq> Broadcasts<I> for Policy<I> {
    type Key = Version;

    fn receive(&mut self, item: &[u8], from: Option<&I>) -> Verdict<Version> {
        match self.rule {
            Rule::Nothing => {
                assert_eq!(NoBroadcasts.receive(item, from), Verdict::Malformed);
                return Verdict::Malformed;
            }
            Rule::Everything => return Verdict::Spread(Version(None, 0)),
            Rule::Ordered => return Verdict::Spread(Version(Some(0), item[0])),
            Rule::Versions => {}
        }
        self.received.push((item.to_vec(), from.cloned()));
        let [subject, version, ..] = *item else {
            return Verdict::Malformed;
        };
        let latest = self.latest.entry(subject).or_default();
        if version == 0 {
            Verdict::Malformed
        } else if version <= *latest {
            Verdict::Known
        } else {
            *latest = version;
            Verdict::Spread(Version(Some(subject), version))
        }
    }

    fn wants(&self, peer: &I) -> bool {
        match self.rule {
            Rule::Nothing => NoBroadcasts.wants(peer),
            Rule::Everything | Rule::Versions | Rule::Ordered => !self.opted_out.contains(peer),
        }
    }
}
