//! Signals of the join handshake that the core reports to its caller.

use crate::Identity;
use crate::wire::evidence::Evidence;
use crate::wire::probe_timer::ProbeTimer;
use crate::wire::round_trip::RoundTrip;

/// A step of the join handshake, reported by
/// [`Foca::take_join_signal`](crate::Foca::take_join_signal).
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum JoinSignal<I: Identity> {
    /// A member responded to an `Announce` with a `Feed`.
    Feed {
        /// The member that sent the `Feed`.
        from: I,
        /// Whether the responding member is still looking for the cluster itself.
        is_newcomer: bool,
    },
    /// A verified member announced itself to this node, and gets a `Feed`.
    Announced {
        /// The joining member.
        from: I,
    },
    /// An unverified sender claims that our join request (`Announce`) reached it through an address
    /// that it does not advertise.
    ///
    /// To find that address, test the nonce against each seed with
    /// [`Foca::is_nonce_for`](crate::Foca::is_nonce_for). If a seed matches, announce to `from`.
    Redirect {
        /// The identity that the sender advertises, or its placeholder if that identity is long.
        from: I,
        /// The nonce of the `Announce`.
        nonce: u32,
    },
    /// An unverified sender announced itself to an address that this node does not advertise.
    Misaddressed {
        /// The sender.
        from: I,
        /// The address that the sender used.
        to: I::Addr,
    },
    /// This node received its own join request (`Announce`), so the destination address is an alias
    /// of its own.
    Looped {
        /// The address that the `Announce` was sent to.
        to: I::Addr,
    },
}

/// State of a node that has enabled join signals.
pub(crate) struct JoinSignals<I: Identity> {
    pub(crate) is_newcomer: bool,
    /// The join signal from the most recent datagram that raised one, until the caller takes it.
    pub(crate) pending: Option<JoinSignal<I>>,
    /// The most recent request or response and its peer, until the caller takes it.
    pub(crate) round_trip: Option<(I::Addr, RoundTrip)>,
    /// What the most recent datagram proved, until the caller takes it.
    pub(crate) evidence: Evidence,
    pub(crate) has_reconciled: bool,
    pub(crate) probe_timer: ProbeTimer,
}
