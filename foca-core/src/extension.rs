//! API for extension protocols, whose datagrams the core carries as opaque payloads.

use crate::detector::probe_state::Stage;
use crate::{Broadcasts, Codec, Extension, Foca, Identity, Instant, Transmit};

/// Extension protocols such as `foca-meta`. Requires
/// [`Settings::extensions`](crate::Settings::extensions).
impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Foca<I, C, B> {
    /// Takes the payload of the most recently handled datagram, if it was an extension datagram
    /// from an accepted sender.
    #[must_use]
    pub fn take_extension(&mut self) -> Option<Extension<I>> {
        self.machine.extension.take().map(|extension| *extension)
    }

    /// Returns whether the target of the current probe has not acked in time, so that the probe
    /// depends on relays. This reveals a broken link even if the probe succeeds.
    #[must_use]
    pub fn is_probing_indirectly(&self) -> bool {
        let probe = self.machine.detector.probe.as_ref();
        probe.is_some_and(|probe| matches!(probe.stage, Stage::Indirect { .. }))
    }

    /// Takes the target of the most recent probe that succeeded through a relay, and whose
    /// direct ack never arrived. Call it after [`handle_timeout`](Self::handle_timeout).
    ///
    /// After [`handle_datagram`](Self::handle_datagram), it is the target of a failed probe that a
    /// relay has reached since.
    #[must_use]
    pub fn take_relayed_probe(&mut self) -> Option<I> {
        self.machine.last_relayed_probe.take()
    }

    /// Returns a random active member that supports extensions.
    pub fn draw_extended(&mut self) -> Option<I> {
        self.machine.draw_extended()
    }

    /// Returns the next alive member on the ring of address hashes for which `fits` holds, after
    /// skipping `skipped` such members. All members share this ring, and each probes the two that
    /// follow it. The search is bounded, and finds nothing if anti-entropy is disabled.
    pub fn ring_successor(&self, skipped: usize, fits: impl Fn(&I) -> bool) -> Option<&I> {
        let slot = self.machine.members.ring_successor(skipped, fits)?;
        Some(&self.machine.members[slot].member.id)
    }

    /// Records that an active member supports extensions, as reported by a third party.
    pub fn note_extended(&mut self, id: &I) {
        if let Some(slot) = self.machine.members.find_active(id) {
            self.machine.members.set_extended(slot, Some(true));
        }
    }

    /// Returns whether a member supports extensions, or `None` if that is unknown or the member is
    /// not active.
    pub fn is_extended(&self, id: &I) -> Option<bool> {
        let slot = self.machine.members.find_active(id)?;
        self.machine.members.table()[slot].is_extended
    }

    /// Pings an active member to learn whether it supports extensions. Its ack usually updates
    /// [`is_extended`](Self::is_extended).
    pub fn greet(&mut self, now: Instant, id: &I) {
        let now = self.advance(now);
        self.machine.greet(now, id);
    }

    /// Writes an extension datagram to `out`, which should hold at least `datagram_bytes_max`
    /// bytes.
    ///
    /// `to` must support extensions: use [`draw_extended`](Self::draw_extended) or the sender of an
    /// extension datagram. `write` receives the codec, fills in the payload and returns its length.
    /// `echo` is the nonce of the datagram being responded to, or 0.
    ///
    /// Send the result like one from [`poll_transmit`](Self::poll_transmit). Drain that method
    /// first, because its datagrams are time-critical.
    ///
    /// Returns `None` if the payload is empty, the node has stopped, or `bytes_per_second_max` is
    /// exhausted.
    #[must_use]
    pub fn send_extension(
        &mut self,
        now: Instant,
        to: &I,
        echo: u32,
        out: &mut [u8],
        write: impl FnOnce(&C, &mut [u8]) -> usize,
    ) -> Option<Transmit<'_, I::Addr>> {
        let now = self.advance(now);
        let len = self.machine.write_extension(now, to, echo, out, write)?;
        Some(self.seal(now, to.clone(), &mut out[..len]))
    }

    /// Returns whether `bytes_per_second_max` currently leaves no room for an extension datagram.
    #[must_use]
    pub fn is_rate_limited(&self, now: Instant) -> bool {
        !self.machine.gossip.has_room(now, &self.machine.config)
    }

    /// Returns whether an anti-entropy round of this node has ever found a peer with the same member
    /// list. Until then the list may be incomplete.
    #[must_use]
    pub const fn has_agreed(&self) -> bool {
        self.machine.sync.has_agreed
    }

    /// Returns the identity codec.
    pub const fn codec(&self) -> &C {
        &self.machine.addressing.codec
    }
}
