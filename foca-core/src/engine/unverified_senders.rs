//! Answers to senders that are not believed: to strangers, which have to prove their address, to members that are down,
//! and to datagrams that may be recordings.
//!
//! Nothing is remembered of a stranger, and it gets at most [`ANSWER_TIMES`] times the bytes that it sent: the address may be
//! forged, and belong to a victim.

use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::{ANSWER_TIMES, SizeLimit};
use crate::engine::receive::Packet;
use crate::membership::reply_limit::COST_HIGH;
use crate::membership::table::Slot;
use crate::{Header, Identity, Instant, Message};

impl<T: Types> Machine<T> {
    /// Asks a stranger to prove its address.
    pub(crate) fn challenge(&mut self, now: Instant, packet: Packet<'_, T::I>) {
        if matches!(packet.header.message, Message::Challenge { .. }) {
            // Two strangers would challenge each other for ever.
            return;
        }
        if !self.may_answer_stranger() {
            return;
        }
        let bytes = match self.answer_probe(&packet) {
            true => packet.datagram_bytes * ANSWER_TIMES / 2,
            false => packet.datagram_bytes * ANSWER_TIMES,
        };
        let Header { src, message, .. } = packet.header;
        self.send_challenge(now, src, message.nonce(), bytes);
    }

    pub(crate) fn send_challenge(&mut self, now: Instant, to: T::I, echo: u32, bytes_max: usize) {
        self.stats.challenges += 1;
        let cookie = self.addressing.token(now, to.addr());
        let challenge = Message::Challenge { echo, cookie };
        self.send(to, challenge, SizeLimit::HeaderOnly(bytes_max));
    }

    /// Answers a datagram that may be a recording. Its sender may also be a member whose envelope is behind the time of
    /// the others, and the answer tells it that time.
    pub(crate) fn answer_old(&mut self, now: Instant, packet: Packet<'_, T::I>) {
        if matches!(packet.header.message, Message::Announce { .. }) {
            return self.challenge(now, packet);
        }
        // Whether it is a member or not: recordings must not use up the answers that a member gets.
        if self.may_answer_stranger() {
            self.answer_probe(&packet);
        }
    }

    /// A flood of strangers must not keep members from being answered.
    pub(crate) fn may_answer_stranger(&mut self) -> bool {
        let may_answer = self.outbox.len() < self.config.outbox_max / 2;
        self.stats.challenges_dropped += u64::from(!may_answer);
        may_answer
    }

    /// Answers the probe of a stranger, with a header only. Returns whether it was a probe.
    pub(crate) fn answer_probe(&mut self, packet: &Packet<'_, T::I>) -> bool {
        let answer = if let Message::Ping { number } = packet.header.message {
            Message::Ack { number }
        } else if let Message::IndirectPing { origin, number } = &packet.header.message {
            Message::IndirectAck {
                target: origin.clone(),
                number: *number,
            }
        } else {
            return false;
        };
        // Half of what a stranger may get: it may be challenged as well.
        let limit = SizeLimit::HeaderOnly(packet.datagram_bytes * ANSWER_TIMES / 2);
        self.send(packet.header.src.clone(), answer, limit)
    }

    /// Answers a member that flap damping suppresses with nothing but the `Ack` that keeps it from suspecting us.
    ///
    /// It must not learn that it is down, neither directly nor by updates: it would refute that without end.
    pub(crate) fn answer_suppressed(&mut self, now: Instant, slot: Slot, packet: Packet<'_, T::I>) {
        if let Message::Ping { number } = packet.header.message {
            let limit = SizeLimit::HeaderOnly(packet.datagram_bytes * ANSWER_TIMES);
            self.reply(now, slot, packet.header.src, Message::Ack { number }, limit);
        }
    }

    /// Tells a sender that it is down. Of what it says, only that it lists us as down counts.
    pub(crate) fn answer_outdated(&mut self, now: Instant, slot: Slot, packet: Packet<'_, T::I>) {
        let (wire, datagram_bytes) = (packet.wire, packet.datagram_bytes);
        let Header { src, message, .. } = packet.header;
        self.stats.senders_outdated += 1;
        if matches!(message, Message::TurnUndead { .. }) {
            self.on_declared_down(now, wire, src.clone());
        }
        // Answers to its questions are enough. Answering everything would load a slow member further.
        let asks = matches!(
            message,
            Message::Ping { .. } | Message::Announce { .. } | Message::Challenge { .. }
        );
        if !self.config.tell_the_down
            || !asks
            || self.local.has_stopped()
            || !self.may_reply(now, slot, COST_HIGH)
        {
            return;
        }
        let (echo, echoed) = (message.nonce(), message.echoed_token());
        if matches!(message, Message::Challenge { .. })
            && self.addressing.proves(now, src.addr(), echoed)
        {
            // It asks who we are because we announced ourselves. Once it knows us it sends a `Feed`. What it sends after
            // that is answered with `TurnUndead`.
            self.announce_to(now, src, echo);
            return;
        }
        let limit = self.reply_size(slot, datagram_bytes);
        self.send(src, Message::TurnUndead { echo }, limit);
    }
}
