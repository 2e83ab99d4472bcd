//! The router of the control socket: the read-only HTTP API plus the `POST` routes.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{self, Poll};
use std::time::Duration;

use bytes::Bytes;
use foca_agent_api::election::TAG;
use foca_agent_api::election::{PASS_LEASE, POLL};
use foca_agent_api::responses::WARNING_HEADER;
use foca_agent_api::tag::{NAME, checked};
use foca_http::{Body, Problem, StatusService, json};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use tokio::time::timeout;
use tower_service::Service;
use tracing::info;

use crate::context::Context;
use crate::control::election::{post_lease, post_poll, post_step_down};
use crate::control::events::{post_event, post_forget};
use crate::control::isolation::warn_if_isolated;
use crate::control::join::post_join;
use crate::control::lifecycle::{post_leave, post_reload};
use crate::control::query::query;
use crate::control::request::{bad_request, parse_body};
use crate::election::Election;
use crate::persist::local_tags::LocalTags;
use crate::tags::{Tags, describe};

/// How long a tag update waits for the state file to be flushed. It must stay below the 30 s after
/// which clients time out.
const SAVE_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Clone)]
pub(crate) struct Routes {
    pub(crate) service: StatusService,
    pub(crate) context: Context,
}

impl Routes {
    async fn post(&self, request: &Request<Bytes>) -> Option<Result<Response<Body>, Problem>> {
        let handle = &self.context.handle;
        let body = request.body();
        Some(match request.uri().path() {
            "/v1/event" => post_event(handle, body),
            "/v1/forget" => post_forget(handle, body),
            "/v1/join" => post_join(handle, body).await,
            "/v1/leave" => post_leave(&self.context.requests).await,
            "/v1/query" => query(handle, body),
            "/v1/reload" => post_reload(&self.context.requests).await,
            "/v1/step-down" => post_step_down(&self.context),
            "/v1/tags" => set_tags(&self.context, body).await,
            PASS_LEASE => post_lease(&self.context, body).await,
            POLL => post_poll(&self.context),
            _ => return None,
        })
    }
}

/// Changes tags of this agent, waits until the state file is flushed to disk, and responds with the
/// agent's full set of tags.
async fn set_tags(context: &Context, body: &[u8]) -> Result<Response<Body>, Problem> {
    let requested: Tags = parse_body(body)?;
    let mut tags = Tags::new();
    for (key, value) in &requested {
        if key.trim() == NAME {
            let problem = "the name cannot be changed at runtime; restart with another --name";
            return Err(bad_request("bad_json", problem));
        }
        let (key, value) = checked(key, value)
            .map_err(|problem| bad_request("bad_json", format!("{key:?} {problem}")))?;
        // Peers cannot tell which election the agent has joined, so it would block the other.
        if let Some(Election { name, .. }) = &context.election
            && key == TAG
            && !["", name].contains(&&*value)
        {
            let problem =
                format!("the agent is in the election {name}; only a restart changes that");
            return Err(bad_request("bad_json", problem));
        }
        tags.insert(key, value);
    }

    let own = &context.tags;
    let all = own
        .set_overrides(tags)
        .map_err(|error| bad_request("too_long", error.to_string()))?;
    let mut response = json(&all);
    if !requested.is_empty() {
        info!("set through the control socket: {}", describe(&all));
        save(own).await?;
        if own.state.is_none() {
            let warning = "the agent has no --state file, so a restart loses this change";
            response
                .headers_mut()
                .insert(WARNING_HEADER, HeaderValue::from_static(warning));
        }
        let consequence = "peers do not see this change yet";
        warn_if_isolated(&context.handle, &mut response, consequence);
    }
    Ok(response)
}

/// Flushes the state file after a tag change. A failure does not undo the change, because operators
/// must be able to drain a host whose disk is broken.
async fn save(own: &LocalTags) -> Result<(), Problem> {
    let Some(state) = &own.state else {
        return Ok(());
    };
    let cause = match timeout(SAVE_TIMEOUT, state.flush()).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("timed out after {SAVE_TIMEOUT:?}"),
    };
    let message = format!(
        "the tags are in effect but a restart may lose them, because the state file cannot be \
         written: {cause}; fix that and repeat the command"
    );
    Err(Problem::new(
        StatusCode::INSUFFICIENT_STORAGE,
        "not_durable",
        message,
    ))
}

impl Service<Request<Bytes>> for Routes {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut task::Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let mut routes = self.clone();
        Box::pin(async move {
            if request.method() == Method::POST
                && let Some(response) = routes.post(&request).await
            {
                return Ok(response.unwrap_or_else(Response::from));
            }
            routes.service.call(request).await
        })
    }
}
