//! The wire format of queries and responses, as specified in `docs/PROTOCOL.md`.

use crate::config::{QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, RESPONSE_BYTES_MAX};
use foca_base::bytes::{Writer, take, take_u8, take_u32};

/// The type byte that starts a query in a datagram.
pub(crate) const QUERY: u8 = 128;

/// The type byte that starts a query response in a datagram.
pub(crate) const ANSWER: u8 = 129;

/// The wire form of a query.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Query<'a> {
    /// The sender's number for the query, which the response repeats.
    pub(crate) number: u32,
    /// Milliseconds left until the sender times out.
    pub(crate) millis: u32,
    pub(crate) name: &'a str,
    pub(crate) payload: &'a [u8],
}

/// A final or interim response to a query.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Response<B> {
    /// The handler's result. A nonzero code means that it failed.
    Done { code: u8, bytes: B },
    /// The query was received, and the result will follow.
    Pending,
    /// The peer has no handler for queries of this name.
    NoHandler,
    /// The query must be sent again: it was not accepted, or its result exceeds the number of bytes
    /// that may be sent to an unverified address.
    Retry,
}

/// Values of the status byte, which follows the query number in a response.
mod status {
    pub(super) const DONE: u8 = 0;
    pub(super) const PENDING: u8 = 1;
    pub(super) const NO_HANDLER: u8 = 2;
    pub(super) const RETRY: u8 = 3;
}

impl<'a> Query<'a> {
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        let input = &mut &*bytes;
        let number = take_u32(input)?;
        let millis = take_u32(input)?;
        let len = usize::from(take_u8(input)?);
        let name = str::from_utf8(take(input, len)?).ok()?;
        let payload = input;
        let is_short = len <= QUERY_NAME_BYTES_MAX && len + payload.len() <= QUERY_BYTES_MAX;
        is_short.then_some(Self {
            number,
            millis,
            name,
            payload,
        })
    }

    pub(crate) fn write(&self, writer: &mut Writer<'_>) -> Option<()> {
        writer.u8(QUERY)?;
        writer.varint((9 + self.name.len() + self.payload.len()) as u32)?;
        writer.u32(self.number)?;
        writer.u32(self.millis)?;
        writer.u8(self.name.len() as u8)?;
        writer.bytes(self.name.as_bytes())?;
        writer.bytes(self.payload)
    }
}

impl<'a> Response<&'a [u8]> {
    /// Decodes a response and the number of its query.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<(u32, Self)> {
        let input = &mut &*bytes;
        let number = take_u32(input)?;
        let response = match take_u8(input)? {
            status::DONE => Self::Done {
                code: take_u8(input)?,
                bytes: input,
            },
            status::NO_HANDLER => Self::NoHandler,
            status::RETRY => Self::Retry,
            // Treat the statuses of future versions as interim too.
            _ => Self::Pending,
        };
        (bytes.len() <= 6 + RESPONSE_BYTES_MAX).then_some((number, response))
    }
}

impl<B: AsRef<[u8]>> Response<B> {
    pub(crate) fn write(&self, number: u32, writer: &mut Writer<'_>) -> Option<()> {
        let (status, code, bytes) = match self {
            Self::Done { code, bytes } => (status::DONE, Some(*code), bytes.as_ref()),
            Self::Pending => (status::PENDING, None, &[][..]),
            Self::NoHandler => (status::NO_HANDLER, None, &[][..]),
            Self::Retry => (status::RETRY, None, &[][..]),
        };
        writer.u8(ANSWER)?;
        writer.varint((5 + code.iter().len() + bytes.len()) as u32)?;
        writer.u32(number)?;
        writer.u8(status)?;
        code.map_or(Some(()), |code| writer.u8(code))?;
        writer.bytes(bytes)
    }
}
