//! The election record that each participant publishes, and its string encoding.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::coordination::election::claim::{Claim, Claims};
use crate::coordination::election::member_key::MemberKey;

/// Maximum number of peers that one election record asks to go to the back of the line of
/// succession. Further requests are published as earlier ones take effect.
pub(crate) const DEMOTIONS_MAX: usize = 16;

/// Maximum number of periodic jobs that have a receipt. Peers trust the leader with the others.
pub const JOB_RECEIPTS_MAX: usize = 100;

/// For the key of each job, the latest tick that a leader has begun or skipped, or zero.
pub(crate) type Receipts = Arc<BTreeMap<u32, u64>>;

/// The field that encodes [`Record::has_yielded`].
const YIELDED: &str = "yielded";

/// The field that encodes [`Record::is_withdrawn`].
const WITHDRAWN: &str = "withdrawn";

/// The field that encodes [`Record::is_waiting`].
const WAITING: &str = "waiting";

/// The published election state of one member. `docs/PROTOCOL.md` specifies the encoding.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Record {
    /// The member's place in the line of succession, where the lowest leads. The member's
    /// generation is used instead if that is greater.
    pub(crate) rank: u64,
    /// The fencing token that later leaders must exceed. Zero until this member has led.
    pub(crate) token: u64,
    /// Whether the member has moved to the back of the line and has not led since. Without this,
    /// its token would make a newcomer mistake it for the current leader.
    pub(crate) has_yielded: bool,
    /// Whether the member no longer holds an `Election`. It keeps the record, because successors
    /// must exceed its token.
    pub(crate) is_withdrawn: bool,
    /// Whether the member lacks a majority wherever it is a candidate. A peer that has started
    /// since the failures cannot count them, and would name it as the leader.
    pub(crate) is_waiting: bool,
    /// Peers that must go to the back of the line of succession because they returned after being
    /// declared down, each with the rank that it must give up.
    pub(crate) demotions: Vec<(MemberKey, u64)>,
    pub(crate) receipts: Receipts,
    pub(crate) claims: Claims,
}

impl Record {
    /// Parses a record, skipping unknown fields so that later versions can append some.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split('/');
        let rank = fields.next()?.parse().ok()?;
        let token = fields.next()?.parse().ok()?;
        let has_yielded = fields.clone().any(|field| field == YIELDED);
        let is_withdrawn = fields.clone().any(|field| field == WITHDRAWN);
        let is_waiting = fields.clone().any(|field| field == WAITING);
        let receipts = fields.clone().filter_map(|field| {
            let (job, tick) = field.split_once('=')?;
            Some((job.parse().ok()?, tick.parse().ok()?))
        });
        let claims = fields.clone().filter_map(Claim::parse).collect();
        let demotions = fields.filter_map(|field| {
            let (addr, rank) = field.split_once('@')?;
            Some((addr.parse().ok()?, rank.parse().ok()?))
        });
        Some(Self {
            rank,
            token,
            has_yielded,
            is_withdrawn,
            is_waiting,
            demotions: demotions.take(DEMOTIONS_MAX).collect(),
            receipts: Arc::new(receipts.take(JOB_RECEIPTS_MAX).collect()),
            claims,
        })
    }

    /// Returns whether the member has led since it last moved to the back of the line.
    pub(crate) const fn may_lead(&self) -> bool {
        self.token > 0 && !self.has_yielded
    }

    /// Returns whether this record asks the member at `addr`, whose election rank is `rank`, to go
    /// to the back of the line of succession.
    pub(crate) fn demotes(&self, addr: MemberKey, rank: u64) -> bool {
        self.demotions
            .iter()
            .any(|(demoted, old_rank)| *demoted == addr && rank <= *old_rank)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.rank, self.token)?;
        if self.has_yielded {
            write!(f, "/{YIELDED}")?;
        }
        if self.is_withdrawn {
            write!(f, "/{WITHDRAWN}")?;
        }
        if self.is_waiting {
            write!(f, "/{WAITING}")?;
        }
        for (job, tick) in &*self.receipts {
            write!(f, "/{job}={tick}")?;
        }
        for (key, claim) in &self.claims {
            write!(f, "/shards:{key}:{claim}")?;
        }
        self.demotions
            .iter()
            .try_for_each(|(addr, rank)| write!(f, "/{addr}@{rank}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_form_is_stable_and_extensible() {
        let text = "12/34/yielded/withdrawn/waiting/7=0/8=60/10.0.0.1:7946@5/[2001:db8::1]:7946@6";
        let record = Record::parse(text).unwrap();
        assert_eq!((record.rank, record.token), (12, 34));
        assert!(record.has_yielded && !Record::parse("12/34").unwrap().has_yielded);
        assert!(record.is_withdrawn && !Record::parse("12/34/yielded").unwrap().is_withdrawn);
        assert!(record.is_waiting && !Record::parse("12/34/yielded").unwrap().is_waiting);
        assert!(record.demotes("[2001:db8::1]:7946".parse().unwrap(), 6));
        assert!(!record.demotes("10.0.0.1:7946".parse().unwrap(), 6));
        assert_eq!(*record.receipts, BTreeMap::from([(7, 0), (8, 60)]));
        assert_eq!(record.to_string(), text);
        assert_eq!(
            Record::parse(&format!("{text}/later/9=x/x=9")),
            Some(record)
        );
        assert_eq!(Record::parse("12"), None);
    }
}
