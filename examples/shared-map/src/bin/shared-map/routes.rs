// SPDX-License-Identifier: CC0-1.0
//! The HTTP API: `GET /keys`, and `GET`, `PUT` and `DELETE` on `/keys/KEY`.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use foca_http::{Body, Limits, Rejections};
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use shared_map::{ENTRY_BYTES_MAX, Error, Map};
use tokio::net::TcpListener;

/// The characters that `/keys` encodes, so that each line is one key and can be used in a URL.
const ENCODED: &AsciiSet = &CONTROLS.add(b' ').add(b'#').add(b'%').add(b'?');

#[derive(Clone)]
pub(crate) struct Routes {
    map: Map,
    pub(crate) is_synced: Arc<AtomicBool>,
}

impl Routes {
    pub(crate) fn new(map: Map) -> Self {
        let is_synced = Arc::default();
        Self { map, is_synced }
    }

    pub(crate) async fn serve(self, listener: TcpListener) -> crate::Result<()> {
        let mut limits = Limits::default();
        limits.connections_max = 256;
        limits.body_bytes_max = ENTRY_BYTES_MAX;
        foca_http::serve(listener, self, limits, Rejections::default()).await;
        Ok(())
    }

    fn respond(&self, request: Request<Bytes>) -> (StatusCode, Body) {
        if !self.is_synced.load(Ordering::Acquire) {
            return (StatusCode::SERVICE_UNAVAILABLE, "not synced yet\n".into());
        }
        let Ok(path) = percent_decode_str(request.uri().path()).decode_utf8() else {
            return (StatusCode::BAD_REQUEST, "keys must be UTF-8\n".into());
        };
        let key = path.strip_prefix("/keys/").filter(|key| !key.is_empty());
        let written = match (request.method(), key) {
            (&Method::GET, None) if path == "/keys" => {
                let line = |key: &String| format!("{}\n", utf8_percent_encode(key, ENCODED));
                let lines: String = self.map.keys("").iter().map(line).collect();
                return (StatusCode::OK, lines.into());
            }
            (&Method::GET, Some(key)) => match self.map.get(key) {
                Some(value) => return (StatusCode::OK, value.into()),
                None => return (StatusCode::NOT_FOUND, "no such key\n".into()),
            },
            (&Method::PUT, Some(key)) => self.map.insert(key, request.body().to_vec()),
            (&Method::DELETE, Some(key)) => self.map.remove(key),
            _ => {
                let usage = "use GET /keys, or GET, PUT or DELETE /keys/KEY\n";
                return (StatusCode::BAD_REQUEST, usage.into());
            }
        };
        let Err(error) = written else {
            return (StatusCode::NO_CONTENT, "".into());
        };
        let status = match error {
            Error::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
            Error::Full => StatusCode::INSUFFICIENT_STORAGE,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, format!("{error}\n").into())
    }
}

impl tower_service::Service<Request<Bytes>> for Routes {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let (status, body) = self.respond(request);
        // Without a type, a browser could take a value for HTML.
        let head = Response::builder().header(CONTENT_TYPE, "application/octet-stream");
        ready(Ok(head.status(status).body(body).expect("a valid header")))
    }
}
