//! Serde mirrors of the header and member types of the published `foca` crate.
//!
//! The order of fields and variants and the integer types define `Wire::Foca2`; the serde format
//! determines the bytes. `T` is a reference when encoding and an owned identity when decoding.
//!
//! This half of the format is not in `foca-core`, because only serde knows the layout of the
//! application's identity type.

use foca_core::{Header, Member, Message, State};
use serde::{Deserialize, Serialize};

/// The header of every datagram on `Wire::Foca2`.
#[derive(Deserialize, Serialize)]
pub(crate) struct Foca2Header<T> {
    src: T,
    src_incarnation: u16,
    dst: T,
    message: Foca2Message<T>,
}

impl<T: Copy> Foca2Header<T> {
    /// Converts from the core's header. Returns `None` if `Wire::Foca2` has no such message.
    pub(crate) fn from_core(header: &Header<T>) -> Option<Self> {
        Some(Self {
            src: header.src,
            src_incarnation: incarnation_saturated(header.incarnation),
            dst: header.dst,
            message: Foca2Message::from_core(&header.message)?,
        })
    }
}

impl<T> Foca2Header<T> {
    /// Converts to the core's header. Fields that `Wire::Foca2` lacks are zero.
    pub(crate) fn into_core(self) -> Header<T> {
        Header {
            src: self.src,
            incarnation: self.src_incarnation.into(),
            dst: self.dst,
            message: self.message.into_core(),
        }
    }
}

/// The message types of `Wire::Foca2`. A variant's index is its tag on the wire.
#[derive(Deserialize, Serialize)]
enum Foca2Message<T> {
    Ping(u8),
    Ack(u8),
    PingReq { target: T, number: u8 },
    IndirectPing { origin: T, number: u8 },
    IndirectAck { target: T, number: u8 },
    ForwardedAck { origin: T, number: u8 },
    Announce,
    Feed,
    Gossip,
    Broadcast,
    TurnUndead,
}

impl<T: Copy> Foca2Message<T> {
    fn from_core(message: &Message<T>) -> Option<Self> {
        Some(match *message {
            Message::Ping { number } => Self::Ping(low_byte(number)),
            Message::Ack { number } => Self::Ack(low_byte(number)),
            Message::PingReq { target, number } => Self::PingReq {
                target,
                number: low_byte(number),
            },
            Message::IndirectPing { origin, number } => Self::IndirectPing {
                origin,
                number: low_byte(number),
            },
            Message::IndirectAck { target, number } => Self::IndirectAck {
                target,
                number: low_byte(number),
            },
            Message::ForwardedAck { origin, number } => Self::ForwardedAck {
                origin,
                number: low_byte(number),
            },
            Message::Announce { nonce: _, proof: _ } => Self::Announce,
            Message::Feed { echo: _ } => Self::Feed,
            Message::Gossip => Self::Gossip,
            Message::Broadcast => Self::Broadcast,
            Message::TurnUndead { echo: _ } => Self::TurnUndead,
            Message::Nack { .. }
            | Message::Challenge { .. }
            | Message::Compare { .. }
            | Message::Differences { .. } => return None,
        })
    }
}

impl<T> Foca2Message<T> {
    fn into_core(self) -> Message<T> {
        match self {
            Self::Ping(number) => Message::Ping {
                number: number.into(),
            },
            Self::Ack(number) => Message::Ack {
                number: number.into(),
            },
            Self::PingReq { target, number } => Message::PingReq {
                target,
                number: number.into(),
            },
            Self::IndirectPing { origin, number } => Message::IndirectPing {
                origin,
                number: number.into(),
            },
            Self::IndirectAck { target, number } => Message::IndirectAck {
                target,
                number: number.into(),
            },
            Self::ForwardedAck { origin, number } => Message::ForwardedAck {
                origin,
                number: number.into(),
            },
            Self::Announce => Message::Announce { nonce: 0, proof: 0 },
            Self::Feed => Message::Feed { echo: 0 },
            Self::Gossip => Message::Gossip,
            Self::Broadcast => Message::Broadcast,
            Self::TurnUndead => Message::TurnUndead { echo: 0 },
        }
    }
}

/// A member record.
#[derive(Deserialize, Serialize)]
pub(crate) struct Foca2Member<T> {
    id: T,
    incarnation: u16,
    state: Foca2State,
}

impl<T> Foca2Member<T> {
    /// Converts from the core's member record. `Left` becomes `Down`.
    pub(crate) fn from_core(member: Member<T>) -> Self {
        Self {
            id: member.id,
            incarnation: incarnation_saturated(member.incarnation),
            state: match member.state {
                State::Alive => Foca2State::Alive,
                State::Suspect => Foca2State::Suspect,
                State::Down | State::Left => Foca2State::Down,
            },
        }
    }

    /// Converts to the core's member record.
    pub(crate) fn into_core(self) -> Member<T> {
        Member {
            id: self.id,
            incarnation: self.incarnation.into(),
            state: match self.state {
                Foca2State::Alive => State::Alive,
                Foca2State::Suspect => State::Suspect,
                Foca2State::Down => State::Down,
            },
        }
    }
}

/// The state of a member. A variant's index is its tag on the wire.
#[derive(Deserialize, Serialize)]
enum Foca2State {
    Alive,
    Suspect,
    Down,
}

/// Narrows an incarnation to the wire's 16 bits. It saturates so that a later update never looks
/// like an earlier one.
fn incarnation_saturated(incarnation: u32) -> u16 {
    u16::try_from(incarnation).unwrap_or(u16::MAX)
}

/// Truncates a probe number to the wire's 8 bits, at which `foca` peers wrap around.
const fn low_byte(number: u32) -> u8 {
    number.to_le_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(incarnation: u32, message: Message<&str>) -> Header<&str> {
        Header {
            src: "a",
            incarnation,
            dst: "b",
            message,
        }
    }

    #[test]
    fn incarnations_saturate() {
        for (core, wire) in [(0, 0), (65_534, 65_534), (65_535, 65_535), (65_536, 65_535)] {
            let converted = Foca2Header::from_core(&header(core, Message::Gossip)).unwrap();
            assert_eq!(converted.into_core().incarnation, wire);
            let member = Member {
                id: "a",
                incarnation: core,
                state: State::Alive,
            };
            assert_eq!(Foca2Member::from_core(member).into_core().incarnation, wire);
        }
    }

    #[test]
    fn left_becomes_down_and_other_states_stay() {
        for (core, wire) in [
            (State::Alive, State::Alive),
            (State::Suspect, State::Suspect),
            (State::Down, State::Down),
            (State::Left, State::Down),
        ] {
            let member = Member {
                id: "a",
                incarnation: 1,
                state: core,
            };
            assert_eq!(Foca2Member::from_core(member).into_core().state, wire);
        }
    }

    #[test]
    fn probe_numbers_keep_their_low_byte() {
        for (message, wire) in [
            (
                Message::Ping {
                    number: 0x0102_03FF,
                },
                Message::Ping { number: 0xFF },
            ),
            (Message::Ack { number: 256 }, Message::Ack { number: 0 }),
            (
                Message::PingReq {
                    target: "c",
                    number: 0x1_07,
                },
                Message::PingReq {
                    target: "c",
                    number: 7,
                },
            ),
            (
                Message::ForwardedAck {
                    origin: "c",
                    number: u32::MAX,
                },
                Message::ForwardedAck {
                    origin: "c",
                    number: 255,
                },
            ),
        ] {
            let converted = Foca2Header::from_core(&header(0, message)).unwrap();
            assert_eq!(converted.into_core().message, wire);
        }
    }

    #[test]
    fn missing_fields_decode_as_zero() {
        for (message, wire) in [
            (
                Message::Announce { nonce: 1, proof: 2 },
                Message::<&str>::Announce { nonce: 0, proof: 0 },
            ),
            (Message::Feed { echo: 3 }, Message::Feed { echo: 0 }),
            (
                Message::TurnUndead { echo: 4 },
                Message::TurnUndead { echo: 0 },
            ),
        ] {
            let converted = Foca2Header::from_core(&header(0, message)).unwrap();
            assert_eq!(converted.into_core().message, wire);
        }
    }

    #[test]
    fn challenge_cannot_be_encoded() {
        let challenge = header(0, Message::Challenge { echo: 0, cookie: 0 });
        assert!(Foca2Header::from_core(&challenge).is_none());
    }
}
