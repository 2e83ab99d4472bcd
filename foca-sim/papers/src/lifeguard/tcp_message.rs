//! The messages that memberlist agents exchange over TCP.

use foca_codec::PostcardCodec;
use foca_core::{Codec as _, Instant, Member};

use super::datagram::{put, put_identity};
use crate::cluster::Id;

/// The first byte of every simulated packet, which marks it as a datagram or a TCP message.
pub(super) const DATAGRAM: u8 = 0;
pub(super) const CONNECTION: u8 = 1;

/// A message sent over a TCP connection.
#[derive(Debug, Eq, PartialEq)]
pub(super) enum TcpMessage {
    /// A ping that is sent over TCP as a fallback when a UDP probe gets no ack. Holds the probe's
    /// sequence number.
    Ping(u32),
    /// The response to a TCP ping. Holds the probe's sequence number.
    Ack(u32),
    /// A request for a full state exchange (push-pull): the time at which it was written, and the
    /// sender's member list.
    Push(Instant, Vec<Member<Id>>),
    /// The response in a full state exchange (push-pull): the responder's member list.
    Pull(Vec<Member<Id>>),
}

impl TcpMessage {
    pub(super) fn encode(&self, from: Id) -> Vec<u8> {
        let kind = match self {
            Self::Ping(_) => 0,
            Self::Ack(_) => 1,
            Self::Push(..) => 2,
            Self::Pull(_) => 3,
        };
        let mut bytes = vec![CONNECTION, kind];
        put_identity(&mut bytes, from);
        if let Self::Push(written, _) = self {
            bytes.extend(written.as_micros().to_be_bytes());
        }
        match self {
            Self::Ping(number) | Self::Ack(number) => bytes.extend(number.to_be_bytes()),
            Self::Push(_, state) | Self::Pull(state) => {
                for member in state {
                    put(&mut bytes, |out| {
                        PostcardCodec.encode_member(member.as_ref(), out)
                    });
                }
            }
        }
        bytes
    }

    /// Decodes the sender and the message from the bytes that follow [`CONNECTION`].
    pub(super) fn decode(bytes: &[u8]) -> Option<(Id, Self)> {
        let (kind, mut rest) = bytes.split_first()?;
        let from = PostcardCodec.decode_identity(&mut rest)?;
        let number = || Some(u32::from_be_bytes(rest.try_into().ok()?));
        let state = |mut rest: &[u8]| {
            let mut state = Vec::new();
            while !rest.is_empty() {
                state.push(PostcardCodec.decode_member(&mut rest)?);
            }
            Some(state)
        };
        let message = match kind {
            0 => Self::Ping(number()?),
            1 => Self::Ack(number()?),
            2 => {
                let (written, rest) = rest.split_first_chunk()?;
                let written = Instant::from_micros(u64::from_be_bytes(*written));
                Self::Push(written, state(rest)?)
            }
            3 => Self::Pull(state(rest)?),
            _ => return None,
        };
        Some((from, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::id;
    use foca_core::State;

    #[test]
    fn messages_round_trip_and_malformed_input_is_rejected() {
        let suspect = Member {
            id: id(3),
            incarnation: 300,
            state: State::Suspect,
        };
        let state = vec![Member::alive(id(2)), suspect];
        for message in [
            TcpMessage::Ping(7),
            TcpMessage::Ack(u32::MAX),
            TcpMessage::Push(Instant::from_micros(1 << 40), state.clone()),
            TcpMessage::Pull(state.clone()),
            TcpMessage::Pull(vec![]),
        ] {
            let bytes = message.encode(id(1));
            assert_eq!(bytes[0], CONNECTION);
            assert_eq!(TcpMessage::decode(&bytes[1..]), Some((id(1), message)));
        }
        let bytes = TcpMessage::Push(Instant::ZERO, state).encode(id(1));
        for cut in [1, 2, 9, bytes.len() - 1] {
            assert_eq!(TcpMessage::decode(&bytes[1..cut]), None);
        }
        assert_eq!(TcpMessage::decode(&[9, 9, 9]), None);
    }
}
