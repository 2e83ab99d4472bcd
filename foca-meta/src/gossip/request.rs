//! Transmission of requests for missing metadata values and events.

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::gossip::pull::Request;
use crate::meta::Meta;
use crate::outbox::{Message, Peer};

impl<I: Identity> Meta<I> {
    /// Requests missing metadata values and events, up to the limit on responses in flight.
    pub(crate) fn send_pulls<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        // Most responses arrive well within the probe timeout.
        let timeout = foca.config().probe_rtt / 4;
        while let Some(Request { key, offset, to }) = self.pulls.next_request(now, timeout) {
            match to.or_else(|| foca.draw_extended().map(Peer::unsolicited)) {
                Some(to) => self.outbox.push(&to, Message::Want { key, offset }),
                None => self.pulls.postpone(key, now + timeout),
            }
        }
    }
}
