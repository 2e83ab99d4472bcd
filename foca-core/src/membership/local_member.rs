//! What we are to the cluster: identity, incarnation and status.

use alloc::vec::Vec;
use core::time::Duration;

use crate::wire::own_identity::encoded_identity;
use crate::{Codec, Identity, Instant, Member, Rules, State, Status};

/// Rounds of gossip about ourselves per probe period. Beyond that, updates about us are piggybacked only.
const ROUNDS_MAX: u8 = 4;

/// Calls of `Identity::outrank` per datagram. Each can cost `RENEWALS_MAX` renewals.
const OUTRANKS_PER_DATAGRAM_MAX: u8 = 1;

/// Ourselves.
///
/// In this order: every datagram looks at what comes first.
#[repr(C)]
pub(crate) struct LocalMember<I> {
    status: Status,
    /// How often the datagram being handled may still make us outrank a generation. `None` between datagrams.
    outranks_left: Option<u8>,
    incarnation: u32,
    encoded: Vec<u8>,
    id: I,
    limits: RefutationLimits,
}

/// What we did to refute, so that others cannot make us do it all the time.
#[derive(Default)]
struct RefutationLimits {
    /// The probe period in which `rounds` were counted.
    epoch: u16,
    rounds: u8,
    /// When we last refuted a `Down` that named no incarnation.
    refuted_blindly: Option<Instant>,
    /// When we last withdrew what we had declared ourselves.
    withdrew: Option<Instant>,
}

impl<I: Identity> LocalMember<I> {
    pub(crate) fn new(id: I) -> Self {
        Self {
            status: Status::Alone,
            outranks_left: None,
            incarnation: 0,
            encoded: Vec::new(),
            id,
            limits: RefutationLimits::default(),
        }
    }

    pub(crate) const fn id(&self) -> &I {
        &self.id
    }

    pub(crate) const fn incarnation(&self) -> u32 {
        self.incarnation
    }

    pub(crate) const fn status(&self) -> Status {
        self.status
    }

    pub(crate) const fn set_status(&mut self, status: Status) {
        self.status = status;
    }

    /// Whether we take part no more.
    pub(crate) const fn has_stopped(&self) -> bool {
        matches!(self.status, Status::Left | Status::Defunct)
    }

    /// Our own record, as other members would write it.
    pub(crate) fn record(&self, rules: Rules) -> Member<&I> {
        let state = match (self.status, rules) {
            (Status::Left, Rules::Native) => State::Left,
            (Status::Left, Rules::Foca2) => State::Down,
            (Status::Alone | Status::Joined | Status::Defunct, _) => State::Alive,
        };
        Member {
            id: &self.id,
            incarnation: self.incarnation,
            state,
        }
    }

    /// Our identity as bytes; empty if it cannot be encoded.
    pub(crate) fn encoded(&self) -> &[u8] {
        &self.encoded
    }

    /// Encodes our identity after it changed.
    pub(crate) fn encode<C: Codec<I>>(&mut self, codec: &C) {
        self.encoded = encoded_identity(codec, &self.id);
    }

    /// Takes another identity, which starts at incarnation 0. Returns the record of the former one.
    pub(crate) fn become_another(&mut self, next: I) -> Member<I> {
        Member {
            id: core::mem::replace(&mut self.id, next),
            incarnation: core::mem::take(&mut self.incarnation),
            state: State::Left,
        }
    }

    /// Continues one above `incarnation`, or at the last one there is.
    pub(crate) fn raise_above(&mut self, incarnation: u32, rules: Rules) {
        self.incarnation = incarnation.saturating_add(1).min(incarnation_max(rules));
    }

    /// Continues after our goodbye, which has to be overridden even at the last incarnation.
    pub(crate) const fn override_goodbye(&mut self) {
        self.incarnation = self.incarnation.saturating_add(1);
    }

    /// Applies the per-datagram limits until [`end_datagram`](Self::end_datagram).
    pub(crate) const fn start_datagram(&mut self) {
        self.outranks_left = Some(OUTRANKS_PER_DATAGRAM_MAX);
    }

    pub(crate) const fn end_datagram(&mut self) {
        self.outranks_left = None;
    }

    /// Whether we may outrank another generation now. Records from the application are not limited.
    pub(crate) const fn may_outrank(&mut self) -> bool {
        match &mut self.outranks_left {
            Some(0) => return false,
            Some(left) => *left -= 1,
            None => {}
        }
        true
    }

    /// Whether another round of gossip about ourselves may go out in this probe period.
    pub(crate) const fn may_gossip(&mut self, epoch: u16) -> bool {
        if self.limits.epoch != epoch {
            (self.limits.epoch, self.limits.rounds) = (epoch, 0);
        }
        let may_gossip = self.limits.rounds < ROUNDS_MAX;
        if may_gossip {
            self.limits.rounds += 1;
        }
        may_gossip
    }

    /// Whether enough time has passed since we last refuted a `Down` that named no incarnation.
    pub(crate) fn may_refute_blindly(&mut self, now: Instant, every: Duration) -> bool {
        is_over(&mut self.limits.refuted_blindly, now, every)
    }

    /// Whether enough time has passed since we last withdrew what we had declared ourselves.
    pub(crate) fn may_withdraw(&mut self, now: Instant, every: Duration) -> bool {
        is_over(&mut self.limits.withdrew, now, every)
    }
}

/// Whether `every` has passed since `last`, which then becomes `now`.
fn is_over(last: &mut Option<Instant>, now: Instant, every: Duration) -> bool {
    let is_over = last.is_none_or(|at| now.duration_since(at) >= every);
    if is_over {
        *last = Some(now);
    }
    is_over
}

/// The last incarnation there is.
pub(crate) const fn incarnation_max(rules: Rules) -> u32 {
    match rules {
        Rules::Foca2 => u16::MAX as u32,
        Rules::Native => u32::MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::SocketAddrV4;

    #[test]
    fn goodbye_is_overridden_at_the_last_incarnation() {
        let mut local = LocalMember::new(SocketAddrV4::new([10, 0, 0, 1].into(), 1));
        local.raise_above(u32::from(u16::MAX), Rules::Foca2);
        let goodbye = local.incarnation();
        local.override_goodbye();
        assert!(local.incarnation() > goodbye);
    }
}
