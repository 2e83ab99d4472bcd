//! One connection, which is for one request.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, Response, StatusCode};
use http_body::Body as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tower_service::Service;

use super::timeout_io::Paced;
use super::{Bounds, HEAD_BYTES_MAX};
use crate::routes::events::EVENT_STREAM;
use crate::{Body, Problem, Refused, Why};

/// The limits on concurrent streams, shared by all connections of a server.
#[derive(Clone)]
pub(super) struct StreamSlots {
    events: Arc<Semaphore>,
    other: Arc<Semaphore>,
}

impl StreamSlots {
    pub(super) fn new(streams_max: usize) -> Self {
        let slots = || Arc::new(Semaphore::new(streams_max.min(Semaphore::MAX_PERMITS)));
        Self {
            events: slots(),
            other: slots(),
        }
    }

    fn try_acquire(&self, response: &Response<Body>) -> Option<OwnedSemaphorePermit> {
        let slots = match response.headers().get(CONTENT_TYPE) {
            Some(media_type) if media_type == EVENT_STREAM => &self.events,
            _ => &self.other,
        };
        Arc::clone(slots).try_acquire_owned().ok()
    }
}

/// What the parts of a connection know of each other.
pub(super) struct Connection {
    pub(super) bounds: Bounds,
    pub(super) refused: Refused,
    start: Instant,
    has_request: AtomicBool,
    is_stream: AtomicBool,
    /// Held by a stream until the client stops sending.
    slot: Mutex<Option<OwnedSemaphorePermit>>,
    streams: StreamSlots,
}

impl Connection {
    pub(super) fn new(bounds: &Bounds, refused: &Refused, streams: &StreamSlots) -> Self {
        Self {
            bounds: bounds.clone(),
            refused: refused.clone(),
            start: Instant::now(),
            has_request: AtomicBool::new(false),
            is_stream: AtomicBool::new(false),
            slot: Mutex::new(None),
            streams: streams.clone(),
        }
    }

    /// Whether the head of the request is there.
    pub(super) fn has_request(&self) -> bool {
        self.has_request.load(Ordering::Relaxed)
    }

    fn is_stream(&self) -> bool {
        self.is_stream.load(Ordering::Relaxed)
    }

    fn slot(&self) -> MutexGuard<'_, Option<OwnedSemaphorePermit>> {
        self.slot.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_slot(&self) -> bool {
        self.slot().is_some()
    }

    pub(super) fn release_slot(&self) {
        *self.slot() = None;
    }

    /// Whether the answer takes too long.
    pub(super) fn is_over(&self) -> bool {
        !self.is_stream() && self.start.elapsed() > self.bounds.answer_time_max
    }

    /// How long a reader may take nothing.
    pub(super) fn pause_max(&self) -> Duration {
        match self.is_stream() {
            true => self.bounds.stream_pause_max,
            false => self.bounds.answer_pause_max,
        }
    }

    /// Answers the request. An error closes the connection.
    async fn answer<S>(
        &self,
        request: Request<Incoming>,
        mut service: S,
    ) -> io::Result<Response<Body>>
    where
        S: Service<Request<Bytes>, Response = Response<Body>, Error = Infallible>,
    {
        self.has_request.store(true, Ordering::Relaxed);
        let (head, body) = request.into_parts();
        let max = self.bounds.body_bytes_max;
        let body = match max {
            0 => Some(Bytes::new()),
            _ => match timeout(self.bounds.request_time_max, read(body, max)).await {
                Ok(body) => body?,
                Err(late) => {
                    self.refused.count(Why::BodyTime);
                    return Err(late.into());
                }
            },
        };
        let Some(body) = body else {
            self.refused.count(Why::BodyBytes);
            let message = format!("the body of a request may have {max} bytes");
            return Ok(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_long", message).into());
        };
        let Ok(()) = poll_fn(|cx| service.poll_ready(cx)).await;
        let Ok(response) = service.call(Request::from_parts(head, body)).await;
        if !response.body().is_stream() {
            return Ok(response);
        }
        match self.streams.try_acquire(&response) {
            Some(slot) => {
                self.is_stream.store(true, Ordering::Relaxed);
                *self.slot() = Some(slot);
                Ok(response)
            }
            None => {
                self.refused.count(Why::Streams);
                let message = "there are too many streams: try again later";
                Ok(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", message).into())
            }
        }
    }
}

/// The body of a request, or `None` if it is longer.
async fn read(body: Incoming, bytes_max: usize) -> io::Result<Option<Bytes>> {
    let mut body = pin!(body);
    let mut all = Vec::new();
    while let Some(frame) = poll_fn(|cx| body.as_mut().poll_frame(cx)).await {
        let data = frame.map_err(io::Error::other)?.into_data();
        all.extend(data.unwrap_or_default());
        if all.len() > bytes_max {
            return Ok(None);
        }
    }
    Ok(Some(all.into()))
}

/// Serves a connection to its end.
pub(super) async fn attend<T, S>(stream: T, service: S, connection: Arc<Connection>)
where
    T: AsyncRead + AsyncWrite + Unpin,
    S: Service<Request<Bytes>, Response = Response<Body>, Error = Infallible> + Clone,
{
    let stream = Paced::new(stream, Arc::clone(&connection));
    let answer = service_fn(|request| connection.answer(request, service.clone()));
    let served = http1::Builder::new()
        .keep_alive(false)
        // `nc -N` and `socat` shut down their sending side after the request.
        .half_close(true)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(stream, answer)
        .await;
    // Other errors are readers that went away, or were counted.
    if served.is_err_and(|error| error.is_parse_too_large()) {
        connection.refused.count(Why::HeadBytes);
    }
}
