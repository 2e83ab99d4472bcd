//! Leader election by seniority, with fencing tokens.
//!
//! Every member has a *rank*, initially its generation. The candidate with the lowest rank leads. A
//! member that uses elections is a *participant*: it publishes a [`Record`] in its
//! metadata, so that it can change its rank and token without changing its identity. A peer can
//! *demote* it, which asks it to take a rank behind all others.
//!
//! The application's candidate filter must not run under the node lock, so the work is split. The
//! engine maintains everything that is independent of the filter ([`state`]), callers apply their
//! filter to a snapshot ([`ranking`]), and the result goes back to the election's [`campaign`].
//! `docs/RULES.md` has the rules.
//!
//! Ranks change through metadata, because peers would take a new generation for a restart.
//!
//! # Do I have a quorum?
//!
//! That depends on what the answer is for. All answers share the arithmetic in [`electorate`],
//! and differ in which peers count. With a majority, failed [`voters`] count towards the total too.
//!
//! | to decide | see | a peer counts | because |
//! |---|---|---|---|
//! | who leads (LEAD-1) | `Standings::tally` | unless it has missed a ping or just returned. Before a term, nor while its ping is in flight | a successor takes over, so stopping early is cheap |
//! | whether to demote or step down (LEAD-5 to 7) | `Campaign::is_quorum_as_last_read` | if the filter last accepted it, and the caller does | this runs under the node lock, where the filter cannot |
//! | how long failed voters count (MAJ-3, MAJ-4) | `Voters::reaches_majority` | unless it has missed a ping or just returned | every member decides this, and most send no pings for a while |
//! | whether a tick begins (JOB-4) | `ReachabilityCheck::confirm_tick` | if it has responded since the tick. Two are enough | the leader has a quorum already, and pinging all could fill its uplink |
//! | whether the ring has owners (LEAD-14) | `ElectionState::has_ring_quorum` | unless it has missed two pings, and is a suspect or we seem cut off | no peer takes the keys of a member that relays keep alive |
//! | whether shards have a lease (SHARD-5) | `Renewals::confirmed` | if it has responded to a recent request | only evidence with an age bounds the time that peers must wait |

use std::time::Duration;

use foca_core::{Identity, Instant};

use crate::coordination::election::record::Record;
use crate::coordination::election::stability::Stability;

pub(crate) mod campaign;
pub(crate) mod campaigns;
pub(crate) mod claim;
pub(crate) mod demotions;
pub(crate) mod down_peers;
pub(crate) mod electorate;
pub(crate) mod handover;
pub(crate) mod member_key;
pub(crate) mod quorum;
pub(crate) mod ranking;
pub(crate) mod reachability;
pub(crate) mod record;
pub(crate) mod spec;
pub(crate) mod stability;
pub(crate) mod stalls;
pub(crate) mod state;
pub(crate) mod token;
pub(crate) mod turn;
mod voters;

/// Anti-entropy interval of an election participant, in probe periods. It is short because a lost
/// election record can leave no leader, and repair takes ten seconds or more by default.
pub(crate) const ANTI_ENTROPY_PERIODS: u32 = 2;

/// Something that the election needs the node to do.
pub(crate) enum Action<I> {
    /// Find out whether a peer is reachable.
    Ping(I),
    /// Write the election record to the node's metadata.
    Publish(Record),
    /// Publish the metadata that waits for the rate limit.
    Flush,
    /// Adopt a new identity, because some peer cannot read this node's rank from the record and
    /// orders candidates by generation instead. Peers see the new identity as a restart.
    Renew(I),
}

/// The node's member table and seeds. Unlike a view, the table includes departed peers.
pub(crate) trait MemberTable<I: Identity> {
    fn local(&self) -> &I;

    fn contains(&self, addr: &I::Addr) -> bool;

    /// Returns whether this process is known to have left gracefully.
    fn has_left(&self, id: &I) -> bool;

    /// Returns the greatest generation of any peer.
    fn latest_generation(&self) -> u64;

    /// Returns whether `addr` is a seed, or a seed name lists it.
    fn is_seed(&self, addr: &I::Addr) -> bool;

    /// Returns whether the seeds may be a running cluster that this node has never reached.
    fn may_be_shut_out(&self) -> bool;

    /// Returns the addresses and unresolved names of the seeds that have not responded.
    fn unresponsive_seeds(&self) -> Vec<String>;
}

/// The state of the failure detector.
pub(crate) struct Probes {
    /// Whether a probe has failed since the previous report.
    pub(crate) has_failed: bool,
    /// Whether the current probe depends on relays.
    pub(crate) is_indirect: bool,
    /// Whether most probes time out, even through relays (LEAD-14).
    pub(crate) seems_cut_off: bool,
}

/// What the election reads besides the changes of the view.
pub(crate) struct Context<'a, I> {
    pub(crate) now: Instant,
    pub(crate) members: &'a dyn MemberTable<I>,
    pub(crate) stability: &'a Stability,
    /// How long a candidate must be first in the line of succession before it becomes leader, so
    /// that the previous leader has time to learn of the change.
    pub(crate) handover_delay: Duration,
    pub(crate) probe_period: Duration,
}
