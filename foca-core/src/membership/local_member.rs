//! The local node's identity, incarnation and status.

use alloc::vec::Vec;
use core::time::Duration;

use crate::wire::local_identity::encoded_identity;
use crate::{Codec, Identity, Instant, Member, Rules, State, Status};

/// Maximum number of times per probe period that the node gossips an update about itself
/// immediately. Further updates are only piggybacked on other datagrams.
const ROUNDS_MAX: u8 = 4;

/// Maximum number of `Identity::outrank` calls per received datagram. The calls are limited because
/// each may run `Identity::renew` up to `RENEWALS_MAX` times.
const OUTRANKS_PER_DATAGRAM_MAX: u8 = 1;

/// The local node's own membership state.
///
/// Fields that every datagram touches come first, for cache locality.
#[repr(C)]
pub(crate) struct LocalMember<I> {
    status: Status,
    /// Remaining `Identity::outrank` calls for the current datagram. `None` between datagrams.
    outranks_left: Option<u8>,
    incarnation: u32,
    encoded: Vec<u8>,
    id: I,
    limits: RefutationLimits,
}

/// Rate limits on refutations, which peers could otherwise trigger continuously.
#[derive(Default)]
struct RefutationLimits {
    /// Index of the probe period for which `rounds` counts the immediate gossip rounds about the
    /// local node.
    epoch: u16,
    rounds: u8,
    /// When this node most recently refuted a down notice that named no incarnation.
    refuted_blindly: Option<Instant>,
    /// When this node most recently withdrew its own suspicions and `Down` declarations.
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

    /// Returns whether the node has left or is defunct.
    pub(crate) const fn has_stopped(&self) -> bool {
        matches!(self.status, Status::Left | Status::Defunct)
    }

    /// Returns the local node's record as peers should see it.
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

    /// Returns the encoded local identity, or an empty slice if it cannot be encoded.
    pub(crate) fn encoded(&self) -> &[u8] {
        &self.encoded
    }

    /// Refreshes the cached encoding of the local identity.
    pub(crate) fn encode<C: Codec<I>>(&mut self, codec: &C) {
        self.encoded = encoded_identity(codec, &self.id);
    }

    /// Switches to `next` at incarnation 0. Returns a `Left` record for the old identity.
    pub(crate) fn replace_identity(&mut self, next: I) -> Member<I> {
        Member {
            id: core::mem::replace(&mut self.id, next),
            incarnation: core::mem::take(&mut self.incarnation),
            state: State::Left,
        }
    }

    /// Sets the incarnation to one above `incarnation`, saturating at the maximum.
    pub(crate) fn raise_above(&mut self, incarnation: u32, rules: Rules) {
        self.incarnation = incarnation.saturating_add(1).min(incarnation_max(rules));
    }

    /// Increments the incarnation when the node rejoins after a leave, so that its alive record
    /// overrides the `Left` record at its peers. The result may exceed the maximum incarnation of
    /// `Rules::Foca2`.
    pub(crate) const fn override_leave(&mut self) {
        self.incarnation = self.incarnation.saturating_add(1);
    }

    /// Starts limiting `Identity::outrank` calls for one received datagram, until
    /// [`end_datagram`](Self::end_datagram).
    pub(crate) const fn start_datagram(&mut self) {
        self.outranks_left = Some(OUTRANKS_PER_DATAGRAM_MAX);
    }

    pub(crate) const fn end_datagram(&mut self) {
        self.outranks_left = None;
    }

    /// Counts one `Identity::outrank` call against the limit per received datagram. Returns `false`
    /// if the limit is reached. There is no limit for records that the application merges.
    pub(crate) const fn may_outrank(&mut self) -> bool {
        match &mut self.outranks_left {
            Some(0) => return false,
            Some(left) => *left -= 1,
            None => {}
        }
        true
    }

    /// Counts an immediate gossip round about the local node. Returns `false` if this probe
    /// period's limit is reached.
    pub(crate) const fn may_gossip(&mut self, epoch: u16) -> bool {
        if self.limits.epoch != epoch {
            self.limits.epoch = epoch;
            self.limits.rounds = 0;
        }
        let may_gossip = self.limits.rounds < ROUNDS_MAX;
        if may_gossip {
            self.limits.rounds += 1;
        }
        may_gossip
    }

    /// Returns whether the node may refute a down notice that names no incarnation, which is
    /// allowed once per `every`.
    pub(crate) fn may_refute_blindly(&mut self, now: Instant, every: Duration) -> bool {
        is_over(&mut self.limits.refuted_blindly, now, every)
    }

    /// Returns whether the node may withdraw its own suspicions and `Down` declarations, which is
    /// allowed once per `every`.
    pub(crate) fn may_withdraw(&mut self, now: Instant, every: Duration) -> bool {
        is_over(&mut self.limits.withdrew, now, every)
    }
}

/// Returns whether `every` has elapsed since `last`, and if so sets `last` to `now`.
fn is_over(last: &mut Option<Instant>, now: Instant, every: Duration) -> bool {
    let is_over = last.is_none_or(|at| now.duration_since(at) >= every);
    if is_over {
        *last = Some(now);
    }
    is_over
}

/// Returns the maximum incarnation under these rules.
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
    fn leave_is_overridden_at_the_last_incarnation() {
        let mut local = LocalMember::new(SocketAddrV4::new([10, 0, 0, 1].into(), 1));
        local.raise_above(u32::from(u16::MAX), Rules::Foca2);
        let left_at = local.incarnation();
        local.override_leave();
        assert!(local.incarnation() > left_at);
    }
}
