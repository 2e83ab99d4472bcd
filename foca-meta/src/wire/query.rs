//! The bytes of questions between members and of their answers. `docs/PROTOCOL.md` has the tables.

use crate::config::{ANSWER_BYTES_MAX, QUESTION_BYTES_MAX, QUESTION_NAME_BYTES_MAX};
use foca_base::bytes::{Writer, take, take_u8, take_u32};

/// First byte of a question.
pub(crate) const QUESTION: u8 = 128;

/// First byte of an answer.
pub(crate) const ANSWER: u8 = 129;

/// A question as it travels.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Ask<'a> {
    /// Chosen by the asking member.
    pub(crate) number: u32,
    /// How long that member still waits.
    pub(crate) millis: u32,
    pub(crate) name: &'a str,
    pub(crate) payload: &'a [u8],
}

/// What has become of a question.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Answer<B> {
    /// The answer. Who answers has failed if the code is not 0.
    Done { code: u8, bytes: B },
    /// The answer follows.
    Working,
    /// Nobody there answers questions of this name.
    Nobody,
    /// It was not heard, or there is more to say than an unproved address may get.
    Again,
}

/// What stands behind the number of an answer.
mod status {
    pub(super) const DONE: u8 = 0;
    pub(super) const WORKING: u8 = 1;
    pub(super) const NOBODY: u8 = 2;
    pub(super) const AGAIN: u8 = 3;
}

impl<'a> Ask<'a> {
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        let input = &mut &*bytes;
        let (number, millis) = (take_u32(input)?, take_u32(input)?);
        let len = usize::from(take_u8(input)?);
        let name = str::from_utf8(take(input, len)?).ok()?;
        let payload = input;
        let is_short = len <= QUESTION_NAME_BYTES_MAX && len + payload.len() <= QUESTION_BYTES_MAX;
        is_short.then_some(Self {
            number,
            millis,
            name,
            payload,
        })
    }

    pub(crate) fn write(&self, writer: &mut Writer<'_>) -> Option<()> {
        writer.u8(QUESTION)?;
        writer.varint((9 + self.name.len() + self.payload.len()) as u32)?;
        writer.u32(self.number)?;
        writer.u32(self.millis)?;
        writer.u8(self.name.len() as u8)?;
        writer.bytes(self.name.as_bytes())?;
        writer.bytes(self.payload)
    }
}

impl<'a> Answer<&'a [u8]> {
    /// The number of the question, and what has become of it.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<(u32, Self)> {
        let input = &mut &*bytes;
        let number = take_u32(input)?;
        let answer = match take_u8(input)? {
            status::DONE => Self::Done {
                code: take_u8(input)?,
                bytes: input,
            },
            status::NOBODY => Self::Nobody,
            status::AGAIN => Self::Again,
            // Working, or something that later versions say meanwhile.
            _ => Self::Working,
        };
        (bytes.len() <= 6 + ANSWER_BYTES_MAX).then_some((number, answer))
    }
}

impl<B: AsRef<[u8]>> Answer<B> {
    pub(crate) fn write(&self, number: u32, writer: &mut Writer<'_>) -> Option<()> {
        let (status, code, bytes) = match self {
            Self::Done { code, bytes } => (status::DONE, Some(*code), bytes.as_ref()),
            Self::Working => (status::WORKING, None, &[][..]),
            Self::Nobody => (status::NOBODY, None, &[][..]),
            Self::Again => (status::AGAIN, None, &[][..]),
        };
        writer.u8(ANSWER)?;
        writer.varint((5 + code.iter().len() + bytes.len()) as u32)?;
        writer.u32(number)?;
        writer.u8(status)?;
        code.map_or(Some(()), |code| writer.u8(code))?;
        writer.bytes(bytes)
    }
}
