//! Per-connection state and request handling. Each connection serves one request.
//!
//! Without keep-alive, only the request's head, its body and the writing of the response need
//! timeouts.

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
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tower_service::Service;

use super::limits::Limits;
use crate::routes::events::EVENT_STREAM;
use crate::{Body, Problem, RejectReason, Rejections};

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

/// State of one connection, shared by its request handler, its I/O wrapper and the accept loop.
pub(super) struct Connection {
    pub(super) limits: Limits,
    pub(super) rejections: Rejections,
    start: Instant,
    has_request: AtomicBool,
    is_stream: AtomicBool,
    /// The permit that counts a streaming response toward the limit on concurrent streams. It is
    /// released when the client closes its sending side.
    slot: Mutex<Option<OwnedSemaphorePermit>>,
    streams: StreamSlots,
}

impl Connection {
    pub(super) fn new(limits: &Limits, rejections: &Rejections, streams: &StreamSlots) -> Self {
        Self {
            limits: limits.clone(),
            rejections: rejections.clone(),
            start: Instant::now(),
            has_request: AtomicBool::new(false),
            is_stream: AtomicBool::new(false),
            slot: Mutex::new(None),
            streams: streams.clone(),
        }
    }

    /// Returns whether the request headers have been received.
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

    /// Returns whether a non-streaming response has exceeded its total time limit.
    pub(super) fn is_response_overdue(&self) -> bool {
        !self.is_stream() && self.start.elapsed() > self.limits.answer_time_max
    }

    /// Returns how long a write may block before the connection is closed.
    pub(super) fn write_timeout(&self) -> Duration {
        if self.is_stream() {
            self.limits.stream_pause_max
        } else {
            self.limits.answer_pause_max
        }
    }

    /// Reads the request body and calls the service. Returning an error closes the connection.
    pub(super) async fn handle_request<S>(
        &self,
        request: Request<Incoming>,
        mut service: S,
    ) -> io::Result<Response<Body>>
    where
        S: Service<Request<Bytes>, Response = Response<Body>, Error = Infallible>,
    {
        self.has_request.store(true, Ordering::Relaxed);

        let (head, body) = request.into_parts();
        let max = self.limits.body_bytes_max;
        let body = match max {
            0 => Some(Bytes::new()),
            _ => match timeout(self.limits.request_time_max, read_body(body, max)).await {
                Ok(body) => body?,
                Err(elapsed) => {
                    self.rejections.increment(RejectReason::BodyTime);
                    return Err(elapsed.into());
                }
            },
        };
        let Some(body) = body else {
            self.rejections.increment(RejectReason::BodyBytes);
            let message = format!("request body exceeds {max} bytes");
            return Ok(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_long", message).into());
        };

        let Ok(()) = poll_fn(|cx| service.poll_ready(cx)).await;
        let Ok(response) = service.call(Request::from_parts(head, body)).await;
        if !response.body().is_stream() {
            return Ok(response);
        }

        // Streams stay open, so they have a limit of their own.
        match self.streams.try_acquire(&response) {
            Some(slot) => {
                self.is_stream.store(true, Ordering::Relaxed);
                *self.slot() = Some(slot);
                Ok(response)
            }
            None => {
                self.rejections.increment(RejectReason::Streams);
                let message = "too many open streams; try again later";
                Ok(Problem::unavailable("busy", message).into())
            }
        }
    }
}

/// Reads a whole request body, or returns `None` if it exceeds `bytes_max`.
async fn read_body(body: Incoming, bytes_max: usize) -> io::Result<Option<Bytes>> {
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
