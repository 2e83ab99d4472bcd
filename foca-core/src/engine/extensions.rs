//! Transport for extension protocols such as `foca-meta`, and advertisement of support for them.
//!
//! Members without extension support never receive extension datagrams. They only see the two extra
//! bytes that advertise support in some `Ping`s and `Ack`s.

use alloc::boxed::Box;

use crate::config::settings::Wire;
use crate::engine::inbox::{BARE_PINGS, Extended, Extension, MARK};
use crate::engine::outbox::{AMPLIFICATION_FACTOR, SizeLimit};
use crate::engine::receive::Packet;
use crate::engine::state_machine::{Machine, Types};
use crate::membership::table::Slot;
use crate::wire::addressing::EnvelopeBytes;
use crate::wire::native::{self, EXTENSION};
use crate::{Header, Identity, Instant, Message};

impl<T: Types> Machine<T> {
    /// Records whether the sender supports extensions, and stores any extension payload. Returns
    /// whether this was an extension datagram.
    #[inline(never)] // Members without extensions never call it, and would pay for its registers.
    pub(crate) fn take_extended(&mut self, slot: Slot, packet: &Packet<'_, T::I>) -> bool {
        let extended = self.inbox.extended;
        if extended != Extended::Unknown {
            let is_extended = extended != Extended::No;
            self.members.set_extended(slot, Some(is_extended));
        }
        if extended != Extended::Content {
            return false;
        }
        let record = &self.members[slot];
        if record.member.state.is_active() {
            self.extension = Some(Box::new(Extension {
                from: packet.header.src.clone(),
                nonce: packet.header.message.nonce(),
                room: if record.is_verified {
                    usize::MAX
                } else {
                    packet.datagram_bytes * AMPLIFICATION_FACTOR
                },
                content: packet.rest.to_vec(),
            }));
        }
        true
    }

    /// Pings a member to learn whether it supports extensions. A node that has just joined would
    /// otherwise know no peer with extension support until its first probe is acked.
    #[inline(never)] // As `take_extended`.
    pub(crate) fn request_mark(&mut self, now: Instant, slot: Slot, to: &T::I, limit: SizeLimit) {
        if self.members[slot].is_extended != Some(true) {
            let number = self.random.word() / BARE_PINGS * BARE_PINGS;
            self.reply(now, slot, to.clone(), Message::Ping { number }, limit);
        }
    }

    /// Asks an active member again whether it supports extensions, unless it is known to.
    pub(crate) fn greet(&mut self, now: Instant, id: &T::I) {
        if let Some(slot) = self.members.find_active(id)
            && self.members[slot].is_extended != Some(true)
        {
            self.members.set_extended(slot, None);
            self.request_mark(now, slot, id, SizeLimit::Full);
        }
    }

    /// Returns whether a message is sent without updates, so that it can advertise extension
    /// support.
    pub(crate) fn is_bare(&self, message: &Message<T::I>) -> bool {
        if !self.config.has_extensions() {
            return false;
        }
        let (Message::Ping { number } | Message::Ack { number }) = message else {
            return false;
        };
        number % BARE_PINGS == 0
    }

    /// Writes the two bytes that advertise extension support after the header of an empty `Ping` or
    /// `Ack`. Returns the number of bytes written.
    pub(crate) fn write_mark(&self, message: &Message<T::I>, rest: &mut [u8]) -> usize {
        let is_marked = self.config.has_extensions()
            && matches!(message, Message::Ping { .. } | Message::Ack { .. });
        match rest.first_chunk_mut().filter(|_| is_marked) {
            Some(place) => {
                *place = MARK;
                MARK.len()
            }
            None => 0,
        }
    }

    /// Returns a random active member that supports extensions.
    pub(crate) fn draw_extended(&mut self) -> Option<T::I> {
        let slot = self.members.draw_extended(&mut self.random)?;
        Some(self.members[slot].member.id.clone())
    }

    /// Encodes an extension datagram, leaving room for the checksum or encryption. Returns its
    /// length including that room.
    pub(crate) fn write_extension(
        &mut self,
        now: Instant,
        to: &T::I,
        echo: u32,
        out: &mut [u8],
        write: impl FnOnce(&T::C, &mut [u8]) -> usize,
    ) -> Option<usize> {
        if !self.config.has_extensions() || self.local.has_stopped() {
            return None;
        }
        if !self.gossip.has_room(now, &self.config) {
            self.stats.datagrams_withheld += 1;
            return None;
        }

        let EnvelopeBytes { prefix, suffix } = self.addressing.envelope_bytes(Wire::Native);
        let end = self.config.datagram_bytes_max.min(out.len());
        let payload = out.get_mut(prefix..end.checked_sub(suffix)?)?;

        // The header has the layout of a `Compare`, whose tokens verify addresses here too.
        let nonce = self.addressing.token(now, to.addr());
        let header = Header {
            src: self.local.id(),
            incarnation: self.local.incarnation(),
            dst: to,
            message: Message::Compare { echo, nonce },
        };
        let src = self.local.encoded();
        let header = native::encode_header(&self.addressing.codec, &header, src, payload)?;
        *payload.first_mut()? = EXTENSION;

        let room = payload.get_mut(header..)?;
        let content = write(&self.addressing.codec, room).min(room.len());
        if content == 0 {
            return None;
        }

        let len = prefix + header + content + suffix;
        self.gossip.on_sent(now, &self.config, len);
        self.detector.last_request = None;
        self.stats.datagrams_sent += 1;
        self.stats.bytes_sent += len as u64;
        Some(len)
    }
}
