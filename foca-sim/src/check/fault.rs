//! Fault types for randomized checks.

use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

use super::feature::Feature;
use crate::Access;

/// A pseudo-random subset of the members, independent of the cluster size.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Group {
    pub(crate) salt: u64,
    /// Approximate fraction of the members that are in the group, in thousandths.
    pub(crate) per_mille: u16,
}

impl Group {
    /// Returns whether the group includes the member at `addr`.
    #[must_use]
    pub fn contains(self, addr: u16) -> bool {
        // One step of SplitMix64, so that adjacent addresses are uncorrelated.
        let mut bits = self.salt ^ u64::from(addr).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (bits ^ (bits >> 31)) % 1_000 < u64::from(self.per_mille)
    }

    fn list(self, nodes: u16) -> String {
        let members: Vec<_> = (0..nodes)
            .filter(|addr| self.contains(*addr))
            .map(|addr| addr.to_string())
            .collect();
        format!("{{{}}}", members.join(" "))
    }
}

/// A bandwidth limit and loss rate for one member's network access.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Narrow {
    /// Upload limit in bytes per second.
    pub bytes_per_second: u16,
    /// Inbound and outbound loss rate, in parts per million.
    pub loss_per_million: u32,
}

impl Narrow {
    pub(crate) fn to_access(self) -> Access {
        Access {
            loss_in_per_million: self.loss_per_million,
            loss_out_per_million: self.loss_per_million,
            bytes_per_second_out: NonZeroU32::new(self.bytes_per_second.into()),
            // Queue a few seconds at most; anything older would be stale on arrival.
            queue_bytes_max: 4 * usize::from(self.bytes_per_second),
            ..Access::default()
        }
    }
}

/// The generation with which a member restarts or rejoins.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[doc(alias = "Generation")]
pub enum Life {
    /// The member keeps its previous generation.
    Same,
    /// The member increments its generation.
    Next,
    /// The member goes back to generation 0. If it has ever renewed its identity, its generation
    /// therefore decreases.
    First,
}

/// A fault that a [`Plan`](super::Plan) injects. `who` is a member index, modulo the cluster size.
#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(
    missing_docs,
    reason = "each variant's doc comment explains its fields"
)]
pub enum Fault {
    /// A process crashes permanently.
    Crash { who: u16 },
    /// A process crashes, and restarts when the fault ends. If `saved` is set, it gets back the
    /// member list that it had before the crash.
    Restart { who: u16, life: Life, saved: bool },
    /// A member leaves gracefully. Its process exits when the fault ends.
    Leave { who: u16 },
    /// A member leaves gracefully and rejoins when the fault ends.
    Return { who: u16, life: Life },
    /// A running member replaces its identity with the next generation at the same address.
    Rename { who: u16 },
    /// A member moves to another address.
    Move { who: u16 },
    /// A member's probe period is scaled to `per_cent` percent.
    Change { who: u16, per_cent: u32 },
    /// A process is paused.
    Pause { who: u16 },
    /// A process can neither receive nor send, while its timers keep running.
    Block { who: u16 },
    /// A process takes `per_datagram` to handle each datagram.
    Slow { who: u16, per_datagram: Duration },
    /// A member's network access is rate-limited and lossy.
    Narrow { who: u16, access: Narrow },
    /// Datagrams from one group to another are dropped, in that direction only.
    Cut { from: Group, to: Group },
    /// The group and the other members cannot reach each other.
    Partition { group: Group },
    /// A member is cut off from all others.
    Isolate { who: u16 },
    /// The clock of a process jumps ahead.
    Jump { who: u16, by: Duration },
    /// A member receives `count` corrupted datagrams.
    Garbage { who: u16, count: u16 },
    /// Previously sent datagrams are delivered again, either to their original destination or to
    /// the member `who`.
    Replay { who: u16, count: u16 },
    /// Unknown peers flood a member with requests.
    Flood { who: u16, per_second: u16 },
    /// An attacker with the cluster key sends forged updates to a member.
    Insider { who: u16, per_second: u16 },
    /// A member sends custom broadcasts.
    Broadcast { who: u16, count: u16 },
}

/// A fault and its schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Planned {
    /// The fault's index among all faults generated from the seed. `--keep` selects faults by this
    /// index.
    pub index: usize,
    /// Start time, relative to the start of the run.
    pub at: Duration,
    /// How long the fault lasts.
    pub lasts: Duration,
    /// The fault to inject.
    pub fault: Fault,
    /// The randomly toggled test feature that enables this kind of fault.
    pub feature: Feature,
    /// Seed for the random choices made while the fault is active.
    pub(crate) salt: u64,
}

impl Planned {
    /// Returns a one-line description of the fault for a cluster of `nodes` members.
    #[must_use]
    pub fn describe(&self, nodes: u16) -> String {
        let fault = Described(&self.fault, nodes);
        format!(
            "#{:<3} at {:>8.3} s for {:>7.3} s: {fault}",
            self.index,
            self.at.as_secs_f64(),
            self.lasts.as_secs_f64()
        )
    }
}

struct Described<'a>(&'a Fault, u16);

impl fmt::Display for Described<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(fault, nodes) = self;
        let any = |who: u16| who % nodes;
        let one = non_seed;
        let list = |group: Group| group.list(*nodes);

        let text = match **fault {
            Fault::Crash { who } => format!("{} crashes permanently", one(who, *nodes)),
            Fault::Restart { who, life, saved } => {
                let memory = if saved { "with" } else { "without" };
                let who = any(who);
                format!("{who} restarts ({life:?} generation) {memory} saved members")
            }
            Fault::Leave { who } => format!("{} leaves permanently", one(who, *nodes)),
            Fault::Return { who, life } => {
                format!("{} leaves, then rejoins ({life:?} generation)", any(who))
            }
            Fault::Rename { who } => format!("{} changes to its next generation", any(who)),
            Fault::Move { who } => format!("{} moves to another address", one(who, *nodes)),
            Fault::Change { who, per_cent } => {
                format!("{} scales its probe period to {per_cent} %", any(who))
            }
            Fault::Pause { who } => format!("{} is paused", any(who)),
            Fault::Block { who } => format!("{} cannot send or receive", any(who)),
            Fault::Slow { who, per_datagram } => {
                format!("{} takes {per_datagram:?} per datagram", any(who))
            }
            Fault::Narrow { who, access } => format!(
                "{} is limited to {} bytes/s with {} ppm loss",
                any(who),
                access.bytes_per_second,
                access.loss_per_million
            ),
            Fault::Cut { from, to } => {
                format!("one-way partition from {} to {}", list(from), list(to))
            }
            Fault::Partition { group } => format!("{} are partitioned from the rest", list(group)),
            Fault::Isolate { who } => format!("{} is isolated", any(who)),
            Fault::Jump { who, by } => format!("the clock of {} jumps by {by:?}", any(who)),
            Fault::Garbage { who, count } => {
                format!("{count} corrupted datagrams arrive at {}", any(who))
            }
            Fault::Replay { who, count } => {
                format!("{count} datagrams are replayed, some to {}", any(who))
            }
            Fault::Flood { who, per_second } => {
                format!(
                    "unknown peers send {per_second} datagrams/s to {}",
                    any(who)
                )
            }
            Fault::Insider { who, per_second } => {
                format!(
                    "an insider sends {per_second} forged datagrams/s to {}",
                    any(who)
                )
            }
            Fault::Broadcast { who, count } => format!("{} sends {count} broadcasts", any(who)),
        };
        f.write_str(&text)
    }
}

/// Number of seed members, through which the other members join. Seeds never crash permanently,
/// because the two sides of a split cluster can only merge again through a running seed that both
/// know.
pub(crate) const SEEDS: u16 = 2;

/// Maps the index `who` to a member that is not a seed, because permanent faults must spare the
/// seeds.
pub(crate) fn non_seed(who: u16, nodes: u16) -> u16 {
    SEEDS + who % nodes.saturating_sub(SEEDS).max(1)
}
