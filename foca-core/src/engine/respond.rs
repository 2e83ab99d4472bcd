//! Answers the message of a member, within the limits of what one member can make us say.

use crate::config::settings::Wire;
use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::{ANSWER_TIMES, Outgoing, Payload, SizeLimit};
use crate::engine::receive::{Packet, Shown};
use crate::membership::precedence::Order;
use crate::membership::reply_limit::{COST_HIGH, COST_LOW};
use crate::membership::table::Slot;
use crate::{Header, Identity, Instant, JoinSignal, Message, State};

/// Bytes by which a `Ping` without a body may be longer than the `Announce` that it answers.
const PING_BYTES_MORE: usize = 4;

impl<T: Types> Machine<T> {
    /// Answers the member in `slot`.
    pub(crate) fn respond(
        &mut self,
        now: Instant,
        slot: Slot,
        shown: Shown,
        packet: Packet<'_, T::I>,
    ) {
        let (wire, header, datagram_bytes) = (packet.wire, packet.header, packet.datagram_bytes);
        let behind = self.is_behind(slot, &header).then(|| header.src.clone());
        let src = header.src;
        let limit = self.reply_size(slot, datagram_bytes);
        match header.message {
            Message::Ping { number } => {
                self.reply(now, slot, src, Message::Ack { number }, limit);
            }
            Message::Ack { number } => self.on_ack(now, slot, wire, src, number),
            Message::PingReq { target, number } => {
                self.relay_probe(now, slot, (src, target, number), datagram_bytes);
            }
            // On the way back, the target is the member that asked.
            Message::IndirectPing { origin, number } => {
                let target = origin;
                let message = Message::IndirectAck { target, number };
                self.reply(now, slot, src, message, limit);
            }
            Message::IndirectAck { target, number } => {
                let asker = target;
                self.relay_ack(now, slot, (asker, src, number), datagram_bytes);
            }
            Message::ForwardedAck { origin, number } => {
                self.detector.on_forwarded_ack(&src, &origin, number);
                self.schedule_probe();
            }
            Message::Nack { origin, number } => {
                let counts = self.detector.on_nack(&src, &origin, number);
                self.stats.nacks_accepted += u64::from(counts);
            }
            Message::Announce { nonce, .. } => {
                let about = (shown.is_new, datagram_bytes);
                self.feed(now, slot, wire, src, nonce, about);
            }
            Message::TurnUndead { .. } => self.on_declared_down(now, wire, src),
            Message::Challenge { cookie, .. } => {
                let is_compared = self.comparison_challenged(now, &src, cookie);
                if !is_compared && self.may_reply(now, slot, COST_HIGH) {
                    self.announce_to(now, src, cookie);
                }
            }
            Message::Compare { nonce, .. } => {
                // Large answers need a proof in this very datagram.
                let limit = answer_size(shown.proof, datagram_bytes);
                self.answer_comparison(now, slot, src, nonce, limit);
            }
            Message::Differences { nonce, .. } if shown.proof => {
                self.comparison_answered(now, slot, &src, nonce);
            }
            Message::Feed { .. } => {
                if self.config.has_extensions() {
                    self.ask_for_mark(now, slot, &src, limit);
                }
                self.compare_with_feeder(now, src);
            }
            Message::Differences { .. } | Message::Gossip | Message::Broadcast => {}
        }
        if let Some(behind) = behind.filter(|_| !self.local.has_stopped()) {
            self.remind(now, slot, behind);
        }
    }

    /// How long an answer may be: three times the datagram, unless the member has proved its address.
    pub(crate) fn reply_size(&self, slot: Slot, datagram_bytes: usize) -> SizeLimit {
        answer_size(self.members[slot].is_verified, datagram_bytes)
    }

    /// Whether the member in `slot` may cause another reply in this probe period.
    pub(crate) fn may_reply(&mut self, now: Instant, slot: Slot, cost: u16) -> bool {
        let is_allowed = self.members.may_reply(now, &self.config, slot, cost);
        self.stats.replies_limited += u64::from(!is_allowed);
        is_allowed
    }

    pub(crate) fn reply(
        &mut self,
        now: Instant,
        slot: Slot,
        to: T::I,
        message: Message<T::I>,
        limit: SizeLimit,
    ) -> bool {
        self.may_reply(now, slot, COST_LOW) && self.send(to, message, limit)
    }

    fn on_ack(&mut self, now: Instant, slot: Slot, wire: Wire, src: T::I, number: u32) {
        if !self.detector.on_ack(now, &self.config, &src, number) {
            return self.on_weak_proof(now, slot, wire, src, number);
        }
        self.schedule_probe();
        self.members.verify(slot);
    }

    /// An `Ack` that answers no probe may answer the `Ping` that asked a member on the other wire for proof of its address.
    /// Then it gets a full `Feed`.
    fn on_weak_proof(&mut self, now: Instant, slot: Slot, wire: Wire, src: T::I, number: u32) {
        let is_weak = wire == Wire::Foca2 || self.config.wire() == Wire::Foca2;
        let is_verified = self.members[slot].is_verified;
        // One guess in 128 succeeds.
        let proves = |issued| issued & 0xff == number;
        if is_weak && !is_verified && self.addressing.was_sent(now, src.addr(), proves) {
            self.members.verify(slot);
            if self.may_reply(now, slot, COST_HIGH) {
                self.send(src, Message::Feed { echo: 0 }, SizeLimit::Full);
            }
        }
    }

    /// Whether the sender shows a lower incarnation than we know. It was restarted and forgot how high it was, so nobody
    /// would believe its goodbye.
    ///
    /// Not for suspects, which learn of it anyway, nor for `Announce`, whose sender may not know us yet. Without a
    /// verified address the answer alone may take all the bytes that are allowed.
    fn is_behind(&self, slot: Slot, header: &Header<T::I>) -> bool {
        let record = &self.members[slot];
        let known = &record.member;
        header.incarnation < known.incarnation
            && record.is_verified
            && known.state == State::Alive
            && known.id == header.src
            && !matches!(header.message, Message::Announce { .. })
            && Order::of(&self.config, &known.id) == Order::Greater
    }

    /// Sends a member its own record, and nothing else: a member that never learns costs little.
    fn remind(&mut self, now: Instant, slot: Slot, to: T::I) {
        if self.may_reply(now, slot, COST_HIGH)
            && self.send_with(to, Message::Gossip, Payload::ReceiverRecord)
        {
            self.stats.members_reminded += 1;
        }
    }

    /// Answers an `Announce`. Without a verified address the answer has at most three times the bytes of the question.
    fn feed(
        &mut self,
        now: Instant,
        slot: Slot,
        wire: Wire,
        to: T::I,
        nonce: u32,
        (is_new, datagram_bytes): (bool, usize),
    ) {
        if !self.may_reply(now, slot, COST_HIGH) {
            return;
        }
        if self.members[slot].is_verified {
            if self.has_join_signals() {
                self.signal(JoinSignal::Announced { from: to.clone() });
            }
            let feed = Outgoing {
                payload: match is_new {
                    true => Payload::AllMembers,
                    false => Payload::Usual,
                },
                ..Outgoing::new(to, Message::Feed { echo: nonce })
            };
            self.outbox.push(feed, self.config.outbox_max);
            return;
        }
        let bytes_max = datagram_bytes * ANSWER_TIMES;
        if wire == Wire::Native && self.config.wire() == Wire::Native {
            return self.send_challenge(now, to, nonce, bytes_max);
        }
        // The other wire can echo one byte: the number of a `Ping`. The `Ack` proves the address, weakly.
        let number = self.addressing.token(now, to.addr()) & 0xff;
        if self.config.wire() == Wire::Native {
            let limit = SizeLimit::HeaderOnly(bytes_max);
            self.send(to, Message::Ping { number }, limit);
            return;
        }
        // Both datagrams together stay within that limit.
        let ping_bytes = datagram_bytes + PING_BYTES_MORE;
        let limit = SizeLimit::Bytes(bytes_max.saturating_sub(ping_bytes));
        self.send(to.clone(), Message::Feed { echo: nonce }, limit);
        self.send(
            to,
            Message::Ping { number },
            SizeLimit::HeaderOnly(ping_bytes),
        );
    }
}

/// How long the answer to a datagram of an address may be, which is proved or not.
const fn answer_size(is_proved: bool, datagram_bytes: usize) -> SizeLimit {
    match is_proved {
        true => SizeLimit::Full,
        false => SizeLimit::Bytes(datagram_bytes * ANSWER_TIMES),
    }
}
