//! The messages that agents of memberlist send over connections.

use foca_codec::PostcardCodec;
use foca_core::{Codec as _, Instant, Member};

use super::datagram::{put, put_identity};
use crate::cluster::Id;

/// The first byte of everything that is sent: a datagram, or a message over a connection.
pub(super) const DATAGRAM: u8 = 0;
pub(super) const CONNECTION: u8 = 1;

/// A message over a connection.
#[derive(Debug, Eq, PartialEq)]
pub(super) enum Call {
    /// Asks for an answer to the probe with this number.
    Ping(u32),
    /// Answers it.
    Ack(u32),
    /// All members that the sender knows, with the time of the write. Asks for the same.
    Push(Instant, Vec<Member<Id>>),
    /// Answers with all members that the sender knows.
    Pull(Vec<Member<Id>>),
}

impl Call {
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

    /// The sender and its message, from the bytes after [`CONNECTION`].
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
        let call = match kind {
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
        Some((from, call))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::id;
    use foca_core::State;

    #[test]
    fn calls_round_trip_and_damaged_ones_are_refused() {
        let suspect = Member {
            id: id(3),
            incarnation: 300,
            state: State::Suspect,
        };
        let state = vec![Member::alive(id(2)), suspect];
        for call in [
            Call::Ping(7),
            Call::Ack(u32::MAX),
            Call::Push(Instant::from_micros(1 << 40), state.clone()),
            Call::Pull(state.clone()),
            Call::Pull(vec![]),
        ] {
            let bytes = call.encode(id(1));
            assert_eq!(bytes[0], CONNECTION);
            assert_eq!(Call::decode(&bytes[1..]), Some((id(1), call)));
        }
        let bytes = Call::Push(Instant::ZERO, state).encode(id(1));
        for cut in [1, 2, 9, bytes.len() - 1] {
            assert_eq!(Call::decode(&bytes[1..cut]), None);
        }
        assert_eq!(Call::decode(&[9, 9, 9]), None);
    }
}
