//! The routes.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use foca_runtime::{Broadcasts, Codec, Handle, Peer};
use http::header::ALLOW;
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use serde::Serialize;
use tower_service::Service;

use crate::body::{Body, answer, json};
use crate::history::History;
use crate::history::recorder::record;
#[cfg(feature = "server")]
use crate::history::recorder::record_in_task;
use crate::host_check::Hosts;
use crate::params::Query;
use crate::routes::dashboard::page;
use crate::routes::events::events;
use crate::routes::health::{livez, readyz, wait_for_lock};
use crate::routes::info::Info;
use crate::routes::members::members;
use crate::routes::metrics::metrics;
use crate::routes::targets::targets;
use crate::{Problem, Refused, Why};

/// Answers questions about a cluster, as one of its members sees it. It only reads.
///
/// It is a `tower` service: mount it in your own web server, or [`serve`](crate::serve) it. Clones are the same board.
///
/// ```rust
/// # // Stands for axum 0.8, with its conditions.
/// # mod axum {
/// #     use http::{Request, Response};
/// #     pub struct Router;
/// #     impl Router {
/// #         pub fn new() -> Self {
/// #             Self
/// #         }
/// #         pub fn nest_service<S, B>(self, _: &str, _: S) -> Self
/// #         where
/// #             S: tower_service::Service<Request<String>, Response = Response<B>, Error = std::convert::Infallible>,
/// #             S: Clone + Send + Sync + 'static,
/// #             S::Future: Send + 'static,
/// #             B: http_body::Body<Data = bytes::Bytes, Error: std::error::Error + Send + Sync> + Send + 'static,
/// #         {
/// #             self
/// #         }
/// #     }
/// # }
/// use axum::Router;
/// use foca_http::Board;
/// use foca_runtime::Handle;
///
/// fn routes(node: &Handle) -> Router {
///     Router::new().nest_service("/cluster", Board::new(node))
/// }
/// ```
#[derive(Clone)]
pub struct Board {
    node: Arc<dyn Routes>,
    hosts: Option<Arc<Hosts>>,
    refused: Refused,
    more: Option<Arc<More>>,
}

/// Answers `/v1/info` with what a program adds to it.
type Extend = Box<dyn Fn(&Info) -> Response<Body> + Send + Sync>;

/// What a program adds.
struct More {
    info: Extend,
    metrics: Box<dyn Fn() -> String + Send + Sync>,
}

#[derive(Serialize)]
struct Both<'a, T> {
    #[serde(flatten)]
    own: &'a Info,
    #[serde(flatten)]
    more: T,
}

impl Board {
    /// Makes a board for a node. From now on the node takes part in metadata, so that names and tags are known, and a
    /// thread writes down what happens, as long as the board exists.
    ///
    /// Members that went are on it if [`NodeConfig::keep_gone`](foca_runtime::NodeConfig::keep_gone) keeps them.
    #[must_use]
    pub fn new<I, C, B>(node: &Handle<I, C, B>) -> Self
    where
        I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
        C: Codec<I> + Send + 'static,
        B: Broadcasts<I, Key: Send> + Send + 'static,
    {
        Self::with(node, record(node))
    }

    /// The same without a thread: the future writes down what happens, on a tokio runtime. It ends with the board.
    #[cfg(feature = "server")]
    pub fn without_thread<I, C, B>(
        node: &Handle<I, C, B>,
    ) -> (Self, impl Future<Output = ()> + Send + use<I, C, B>)
    where
        I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
        C: Codec<I> + Send + 'static,
        B: Broadcasts<I, Key: Send> + Send + 'static,
    {
        let (history, written) = record_in_task(node);
        (Self::with(node, history), written)
    }

    fn with<I, C, B>(node: &Handle<I, C, B>, history: Arc<History>) -> Self
    where
        I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
        C: Codec<I> + Send + 'static,
        B: Broadcasts<I, Key: Send> + Send + 'static,
    {
        let refused = Refused::default();
        let node = Node {
            history,
            handle: node.clone(),
            refused: refused.clone(),
        };
        Self {
            node: Arc::new(node),
            hosts: None,
            refused,
            more: None,
        }
    }

    /// The same board with something of your program: fields of `/v1/info`, and metrics in the text format of Prometheus.
    ///
    /// ```
    /// use foca_http::Board;
    ///
    /// #[derive(serde::Serialize)]
    /// struct Cache {
    ///     keys: u64,
    /// }
    ///
    /// fn with_cache(board: &Board, keys: fn() -> u64) -> Board {
    ///     let metrics = move || format!("# TYPE cache_keys gauge\ncache_keys {}\n", keys());
    ///     board.also(move || Cache { keys: keys() }, metrics)
    /// }
    /// ```
    #[must_use]
    pub fn also<T: Serialize>(
        &self,
        info: impl Fn() -> T + Send + Sync + 'static,
        metrics: impl Fn() -> String + Send + Sync + 'static,
    ) -> Self {
        let info = move |own: &Info| json(&Both { own, more: info() });
        let more = More {
            info: Box::new(info),
            metrics: Box::new(metrics),
        };
        Self {
            more: Some(Arc::new(more)),
            ..self.clone()
        }
    }

    /// The same board for a server of its own that listens at this address, which browsers may reach under these names.
    ///
    /// Pages of other sites cannot read it then. Requests must name an IP address, `localhost` or one of the names, or
    /// they get 421. `/livez` and `/readyz` answer under any name, and so does `/metrics` unless the address is loopback.
    #[must_use]
    pub fn served_at(&self, addr: SocketAddr, names: impl IntoIterator<Item = String>) -> Self {
        let hosts = Hosts::new(addr, names.into_iter().collect());
        Self {
            hosts: Some(Arc::new(hosts)),
            ..self.clone()
        }
    }

    /// What was refused, which `/metrics` shows as well. Give it to all servers of this board.
    #[must_use]
    pub fn refused(&self) -> Refused {
        self.refused.clone()
    }

    fn answer(&self, request: &Parts) -> Result<Response<Body>, Problem> {
        if let Some(hosts) = &self.hosts {
            let known = hosts.check(request.uri.path(), &request.headers);
            known.inspect_err(|_| self.refused.count(Why::Host))?;
        }
        self.node.answer(request, self.more.as_deref())
    }
}

impl std::fmt::Debug for Board {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Board").finish_non_exhaustive()
    }
}

impl<T> Service<Request<T>> for Board {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<T>) -> Self::Future {
        let (request, _) = request.into_parts();
        let mut response = self.answer(&request).unwrap_or_else(Response::from);
        if response.status() == StatusCode::METHOD_NOT_ALLOWED {
            let allowed = HeaderValue::from_static("GET, HEAD");
            response.headers_mut().insert(ALLOW, allowed);
        }
        ready(Ok(response))
    }
}

/// The routes of a node, whatever types it has.
trait Routes: Send + Sync {
    fn answer(&self, request: &Parts, more: Option<&More>) -> Result<Response<Body>, Problem>;
}

struct Node<I: Peer, C: Codec<I>, B: Broadcasts<I>> {
    handle: Handle<I, C, B>,
    history: Arc<History>,
    refused: Refused,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Returns the handle once its methods will not block, or 503 if a stalled driver holds the node lock.
    fn unlocked(&self) -> Result<&Handle<I, C, B>, Problem> {
        wait_for_lock(&self.handle)
            .map_err(|reason| Problem::new(StatusCode::SERVICE_UNAVAILABLE, "stalled", reason))?;
        Ok(&self.handle)
    }
}

impl<I, C, B> Routes for Node<I, C, B>
where
    I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I> + Send + 'static,
    B: Broadcasts<I, Key: Send> + Send + 'static,
{
    fn answer(&self, request: &Parts, more: Option<&More>) -> Result<Response<Body>, Problem> {
        if ![Method::GET, Method::HEAD].contains(&request.method) {
            let message = "this address only answers questions";
            let status = StatusCode::METHOD_NOT_ALLOWED;
            return Err(Problem::new(status, "read_only", message));
        }
        let query = || Query::of(&request.uri);
        match request.uri.path() {
            "" | "/" => Ok(page()),
            "/metrics" => {
                let text = metrics(self.unlocked()?.prometheus(), &self.refused);
                let text = text + &more.map_or_else(String::new, |more| (more.metrics)());
                Ok(answer("text/plain; version=0.0.4; charset=utf-8", text))
            }
            "/livez" => Ok(livez(&self.handle)),
            "/readyz" => readyz(&self.handle, &request.uri),
            "/v1/members" => members(&self.unlocked()?.view(), query()?),
            "/v1/targets" => targets(&self.unlocked()?.view(), query()?),
            "/v1/info" => {
                query()?.end()?;
                let info = Info::of(self.unlocked()?, &self.history);
                Ok(more.map_or_else(|| json(&info), |more| (more.info)(&info)))
            }
            "/v1/events" => events(&self.history, query()?, &request.headers),
            path => {
                let message = format!("there is nothing at {path}");
                Err(Problem::new(StatusCode::NOT_FOUND, "no_route", message))
            }
        }
    }
}
