//! The timeout after which a relay stops forwarding acks of an indirect probe.
//!
//! A memberlist relay pings the target with its own sequence number and forgets that number after
//! `ProbeTimeout`, so it drops later acks. When a slow agent's I/O is unblocked, it acks hundreds
//! of such pings at once. If relays forwarded those acks with their piggybacked updates, updates
//! that normally take several gossip rounds would reach all agents within milliseconds.

use std::collections::VecDeque;
use std::time::Duration;

use foca_core::Instant;

use super::datagram::{INDIRECT_ACK, INDIRECT_PING, IndirectMessage};
use crate::cluster::Id;

/// How long a relay waits for an ack: memberlist's `ProbeTimeout`. Lifeguard's local health does
/// not scale this timeout.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// A relay's outstanding indirect probes, oldest first.
#[derive(Default)]
pub(super) struct Relays(VecDeque<Relay>);

struct Relay {
    since: Instant,
    target: Id,
    requester: Id,
    number: u32,
}

impl Relays {
    /// Starts tracking a sent message if it is an indirect ping.
    pub(super) fn sent(&mut self, now: Instant, to: Id, sent: &IndirectMessage<'_>) {
        if sent.kind == INDIRECT_PING {
            self.expire(now);
            self.0.push_back(Relay {
                since: now,
                target: to,
                requester: sent.other,
                number: sent.number,
            });
        }
    }

    /// Returns whether a received message is an indirect ack that matches no outstanding probe, and
    /// so must not be forwarded.
    pub(super) fn is_late(&mut self, now: Instant, received: &IndirectMessage<'_>) -> bool {
        if received.kind != INDIRECT_ACK {
            return false;
        }
        self.expire(now);
        let index = self.0.iter().position(|relay| {
            relay.number == received.number
                && relay.target == received.source
                && relay.requester == received.other
        });
        // Remove the entry so that each probe is acked only once.
        index.and_then(|index| self.0.remove(index)).is_none()
    }

    fn expire(&mut self, now: Instant) {
        let is_expired = |relay: &Relay| now.duration_since(relay.since) > PROBE_TIMEOUT;
        let expired = self.0.iter().take_while(|relay| is_expired(relay)).count();
        self.0.drain(..expired);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::id;
    use crate::lifeguard::datagram::PING_REQ;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    /// Builds a message from `source` about `other`, with sequence number 7.
    fn message(kind: u8, source: usize, other: usize) -> IndirectMessage<'static> {
        IndirectMessage::new(kind, id(source), 7, id(other))
    }

    #[test]
    fn ack_is_forwarded_once_within_the_timeout() {
        for (millis, late) in [(0, false), (500, false), (501, true)] {
            let mut relays = Relays::default();
            relays.sent(at(0), id(2), &message(INDIRECT_PING, 1, 3));
            let ack = message(INDIRECT_ACK, 2, 3);
            assert_eq!(relays.is_late(at(millis), &ack), late, "{millis} ms");
            assert!(
                relays.is_late(at(millis), &ack),
                "duplicate ack must be dropped"
            );
        }
    }

    #[test]
    fn ack_of_another_probe_does_not_match() {
        let mut relays = Relays::default();
        relays.sent(at(0), id(2), &message(INDIRECT_PING, 1, 3));
        assert!(relays.is_late(at(1), &message(INDIRECT_ACK, 4, 3)));
        assert!(relays.is_late(at(1), &message(INDIRECT_ACK, 2, 4)));
        assert!(!relays.is_late(at(1), &message(INDIRECT_ACK, 2, 3)));
    }

    #[test]
    fn requests_are_never_late() {
        let mut relays = Relays::default();
        relays.sent(at(0), id(2), &message(PING_REQ, 1, 3));
        assert!(relays.is_late(at(1), &message(INDIRECT_ACK, 2, 3)));
        assert!(!relays.is_late(at(1), &message(PING_REQ, 2, 3)));
    }
}
