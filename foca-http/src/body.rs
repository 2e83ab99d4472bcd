//! What an answer contains.

use std::convert::Infallible;
use std::iter::Fuse;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Response};
use http_body::{Frame, SizeHint};
use serde::Serialize;

use crate::json::to_json;

/// Most bytes of an answer that are made before its reader takes them, but for one member.
const PIECE_BYTES: usize = 8_192;

/// The body of an answer: a text, or a stream.
pub struct Body(Inner);

enum Inner {
    Text(Bytes),
    Pieces(Pieces),
    Finite(Frames),
    Stream(Frames),
}

type Frames = Pin<Box<dyn http_body::Body<Data = Bytes, Error = Infallible> + Send>>;

/// A long text, of which no more is made than its reader takes.
struct Pieces {
    rest: Bytes,
    more: Fuse<Box<dyn Iterator<Item = Vec<u8>> + Send>>,
}

impl Pieces {
    fn next(&mut self) -> Bytes {
        if self.rest.is_empty() {
            let mut piece = Vec::new();
            while piece.len() < PIECE_BYTES
                && let Some(more) = self.more.next()
            {
                piece.extend(more);
            }
            self.rest = piece.into();
        }
        self.rest.split_to(self.rest.len().min(PIECE_BYTES))
    }
}

impl Body {
    /// A stream that lasts as long as its reader wants. The server bounds how many there are.
    pub fn stream(
        frames: impl http_body::Body<Data = Bytes, Error = Infallible> + Send + 'static,
    ) -> Self {
        Self(Inner::Stream(Box::pin(frames)))
    }

    /// A body that is produced frame by frame, but ends soon by itself. The server treats it as an
    /// ordinary response, so open [streams](Self::stream) cannot lock it out.
    pub fn finite(
        frames: impl http_body::Body<Data = Bytes, Error = Infallible> + Send + 'static,
    ) -> Self {
        Self(Inner::Finite(Box::pin(frames)))
    }

    /// Whether it was made by [`stream`](Self::stream).
    #[must_use]
    pub const fn is_stream(&self) -> bool {
        matches!(self.0, Inner::Stream(_))
    }

    /// Texts between `begin` and `end`, with commas.
    pub(crate) fn list(
        begin: &'static str,
        items: impl Iterator<Item = Vec<u8>> + Send + 'static,
        end: &'static str,
    ) -> Self {
        let mut comma: &[u8] = b"";
        let items = items.map(move |item| [std::mem::replace(&mut comma, b","), &item].concat());
        let outer = |text: &'static str| std::iter::once(text.as_bytes().to_vec());
        let all: Box<dyn Iterator<Item = Vec<u8>> + Send> =
            Box::new(outer(begin).chain(items).chain(outer(end)));
        Self(Inner::Pieces(Pieces {
            rest: Bytes::new(),
            more: all.fuse(),
        }))
    }
}

impl<T: Into<Bytes>> From<T> for Body {
    fn from(text: T) -> Self {
        Self(Inner::Text(text.into()))
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let piece = match &mut self.get_mut().0 {
            Inner::Text(text) => std::mem::take(text),
            Inner::Pieces(pieces) => pieces.next(),
            Inner::Finite(frames) | Inner::Stream(frames) => return frames.as_mut().poll_frame(cx),
        };
        Poll::Ready((!piece.is_empty()).then(|| Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.0, Inner::Text(text) if text.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Inner::Text(text) => SizeHint::with_exact(text.len() as u64),
            Inner::Pieces(_) | Inner::Finite(_) | Inner::Stream(_) => SizeHint::default(),
        }
    }
}

/// An answer that browsers take for nothing else, and do not keep.
pub(crate) fn answer(content_type: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    let headers = [
        (CONTENT_TYPE, content_type),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}

/// An answer with a value as JSON, in one line. Control characters in text become `U+FFFD`, all but the tab.
pub fn json(value: &(impl Serialize + ?Sized)) -> Response<Body> {
    let mut text = to_json(value);
    text.push(b'\n');
    answer("application/json", text)
}
