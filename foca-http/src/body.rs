//! Response bodies and constructors for responses.
//!
//! Long bodies are streamed, so that a slow client costs only a few kilobytes.

use std::convert::Infallible;
use std::iter::FusedIterator;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Response};
use http_body::{Frame, SizeHint};
use serde::Serialize;

use crate::json::to_json;

/// Maximum size of a chunk of a lazily serialized list. The buffer may exceed it by one item.
const CHUNK_BYTES: usize = 8_192;

/// An HTTP response body: either a complete buffer or a sequence of frames.
pub struct Body(Inner);

enum Inner {
    Full(Bytes),
    Chunks(Chunks),
    Finite(Frames),
    Stream(Frames),
}

type Frames = Pin<Box<dyn http_body::Body<Data = Bytes, Error = Infallible> + Send>>;

/// A long body that is serialized only as fast as the client reads it.
struct Chunks {
    buffered: Bytes,
    items: Box<dyn FusedIterator<Item = Vec<u8>> + Send>,
}

impl Chunks {
    fn next(&mut self) -> Bytes {
        if self.buffered.is_empty() {
            let mut chunk = Vec::new();
            while chunk.len() < CHUNK_BYTES
                && let Some(item) = self.items.next()
            {
                chunk.extend(item);
            }
            self.buffered = chunk.into();
        }
        self.buffered.split_to(self.buffered.len().min(CHUNK_BYTES))
    }
}

impl Body {
    /// Creates a body that streams until the client disconnects. The server limits the number of
    /// concurrent streams.
    pub fn stream(
        frames: impl http_body::Body<Data = Bytes, Error = Infallible> + Send + 'static,
    ) -> Self {
        Self(Inner::Stream(Box::pin(frames)))
    }

    /// Creates a body that is produced frame by frame but ends soon. It does not count toward the
    /// server's limit on concurrent [streams](Self::stream), so it is served even when that limit
    /// is reached.
    pub fn finite(
        frames: impl http_body::Body<Data = Bytes, Error = Infallible> + Send + 'static,
    ) -> Self {
        Self(Inner::Finite(Box::pin(frames)))
    }

    /// Returns whether this body was created by [`stream`](Self::stream).
    #[must_use]
    pub const fn is_stream(&self) -> bool {
        matches!(self.0, Inner::Stream(_))
    }

    /// Creates a body that lazily joins `items` with commas, between `prefix` and `suffix`.
    pub(crate) fn list(
        prefix: &str,
        items: impl Iterator<Item = Vec<u8>> + Send + 'static,
        suffix: &str,
    ) -> Self {
        let mut comma: &[u8] = b"";
        let items = items.map(move |item| [std::mem::replace(&mut comma, b","), &item].concat());
        let outer = |text: &str| std::iter::once(text.as_bytes().to_vec());
        Self(Inner::Chunks(Chunks {
            buffered: Bytes::new(),
            items: Box::new(outer(prefix).chain(items).chain(outer(suffix)).fuse()),
        }))
    }
}

impl std::fmt::Debug for Body {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Body")
            .field("is_stream", &self.is_stream())
            .finish_non_exhaustive()
    }
}

impl<T: Into<Bytes>> From<T> for Body {
    fn from(text: T) -> Self {
        Self(Inner::Full(text.into()))
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let chunk = match &mut self.get_mut().0 {
            Inner::Full(text) => std::mem::take(text),
            Inner::Chunks(chunks) => chunks.next(),
            Inner::Finite(frames) | Inner::Stream(frames) => return frames.as_mut().poll_frame(cx),
        };
        Poll::Ready((!chunk.is_empty()).then(|| Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.0, Inner::Full(text) if text.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Inner::Full(text) => SizeHint::with_exact(text.len() as u64),
            Inner::Chunks(_) | Inner::Finite(_) | Inner::Stream(_) => SizeHint::default(),
        }
    }
}

/// Builds a response with headers that disable caching and content sniffing.
pub(crate) fn build_response(content_type: &'static str, body: impl Into<Body>) -> Response<Body> {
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

/// Builds a response with `value` as one line of JSON. Control characters in strings, except tab,
/// are replaced by `U+FFFD`.
pub fn json(value: &(impl Serialize + ?Sized)) -> Response<Body> {
    let mut text = to_json(value);
    text.push(b'\n');
    build_response("application/json", text)
}
