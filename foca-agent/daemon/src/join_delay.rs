//! A delay for requests that need the member list while the agent is joining.

use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use foca_http::Body;
use http::{Request, Response};
use tokio::time::{Instant, timeout_at};
use tower_service::Service;

use crate::ready::Ready;

/// How long after startup requests can be delayed. Clients allow the agent at least 3 s.
const DELAY_MAX: Duration = Duration::from_secs(2);

/// The routes that list the cluster or send to it.
const PATHS: [&str; 6] = [
    "/v1/event",
    "/v1/forget",
    "/v1/members",
    "/v1/query",
    "/v1/tags",
    "/v1/targets",
];

/// The routes that report readiness.
const READINESS_PATHS: [&str; 2] = ["/readyz", "/v1/info"];

/// A service that holds requests for [`PATHS`] until the node is ready, so that a new agent does
/// not present its own list as the cluster's. It then holds those for [`READINESS_PATHS`] until the
/// member files are written.
#[derive(Clone)]
pub(crate) struct JoinDelay<S> {
    service: S,
    ready: Ready,
    deadline: Instant,
}

impl<S> JoinDelay<S> {
    pub(crate) fn new(service: S, ready: Ready) -> Self {
        Self {
            service,
            ready,
            deadline: Instant::now() + DELAY_MAX,
        }
    }
}

impl<S> Service<Request<Bytes>> for JoinDelay<S>
where
    S: Service<Request<Bytes>, Response = Response<Body>, Error: Send, Future: Send>
        + Clone
        + Send
        + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        // Take the service that `poll_ready` has readied, because a clone need not be ready.
        let mut this = mem::replace(self, self.clone());
        Box::pin(async move {
            // Test the time first, because `ready` takes a lock that a stalled driver may hold.
            if Instant::now() < this.deadline && PATHS.contains(&request.uri().path()) {
                let _ = timeout_at(this.deadline, this.ready.handle.ready()).await;
            }

            let reports_readiness = READINESS_PATHS.contains(&request.uri().path());
            let response = this.service.call(request).await?;
            if reports_readiness && response.status().is_success() {
                this.ready.wait_for_files().await;
            }
            Ok(response)
        })
    }
}
