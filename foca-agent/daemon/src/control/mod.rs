//! The control socket: the HTTP API for local clients, on a Unix socket.
//!
//! Access is controlled by the permissions of the socket file.

mod election;
mod events;
mod isolation;
mod join;
mod lifecycle;
mod listener;
mod query;
mod request;
mod routes;
mod socket;

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use foca_agent_api::directory::Directory;
use foca_agent_api::pid_link::PidLink;
use foca_agent_api::responses::BODY_BYTES_MAX;
use foca_agent_os::error::Failure;
use foca_agent_os::faults::{RaisedFault, raise};
use foca_http::{Limits, StatusService, serve};
use listener::{CHECK_INTERVAL, Listener};
use routes::Routes;
use socket::Socket;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::context::Context;
use crate::join_delay::JoinDelay;
use crate::options::run_args::AgentOptions;
use crate::ready::Ready;
use crate::unblock::unblock;

/// The value of `--control` that disables the socket.
const DISABLED: &str = "none";

/// Maximum number of connections to the control socket. Even with 16 queries and 16 event streams
/// open, 32 connections remain for short requests.
const CONNECTIONS_MAX: usize = 64;

/// A control socket that is not yet served.
pub(crate) enum Control {
    Bound {
        path: PathBuf,
        listener: Listener,
    },
    /// No default directory is usable yet.
    Missing {
        bound: SocketAddr,
        _fault: RaisedFault,
    },
}

impl Control {
    /// Binds the control socket, or returns `None` if it is disabled.
    ///
    /// Failing to bind an explicit `--control` path is an error. Failing to bind the default path
    /// is a fault until a retry succeeds.
    pub(crate) fn bind(options: &AgentOptions, bound: SocketAddr) -> Result<Option<Self>, Failure> {
        Ok(Some(match &options.control {
            Some(path) if path.as_os_str() == DISABLED => return Ok(None),
            Some(path) => Self::bind_at(path, None).map_err(|error| control_error(path, error))?,
            None => Self::bind_default(bound).unwrap_or_else(|problem| {
                warn!("{problem}");
                let _fault = raise("control_socket", problem);
                Self::Missing { bound, _fault }
            }),
        }))
    }

    fn bind_default(bound: SocketAddr) -> Result<Self, String> {
        in_default_directory(|directory| Self::bind_in(directory, bound))
    }

    fn bind_in(directory: &Directory, bound: SocketAddr) -> io::Result<Self> {
        directory.create()?;
        let bind = |name: String| Self::bind_at(&directory.path().join(name), Some(directory));
        // Another agent may use the same port on a different IP address.
        bind(format!("agent-{}.sock", bound.port()))
            .or_else(|_| bind(format!("agent-{bound}.sock")))
    }

    /// The listener recreates `default_directory` if it disappears.
    fn bind_at(path: &Path, default_directory: Option<&Directory>) -> io::Result<Self> {
        Ok(Self::Bound {
            listener: Listener::new(Socket::bind(path)?, default_directory.cloned())?,
            path: path.to_owned(),
        })
    }

    /// Checks that the `--control` path is usable, without binding it. If the option is not given,
    /// warns if none of the default directories is usable.
    ///
    /// It is not an error if an agent still listens on the path, because a configuration is usually
    /// checked before a restart.
    pub(crate) fn check(options: &AgentOptions) -> Result<(), Failure> {
        match &options.control {
            Some(path) if path.as_os_str() != DISABLED => {
                Socket::check(path).map_err(|error| control_error(path, error))
            }
            Some(_) => Ok(()),
            None => {
                if let Err(problem) = in_default_directory(Directory::check) {
                    warn!("{problem}");
                }
                Ok(())
            }
        }
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        match self {
            Self::Bound { path, .. } => Some(path),
            Self::Missing { .. } => None,
        }
    }

    /// Returns the socket's path and listener, retrying while there is none.
    async fn into_bound(mut self) -> (PathBuf, Listener) {
        loop {
            let bound = match self {
                Self::Bound { path, listener } => return (path, listener),
                Self::Missing { bound, .. } => bound,
            };
            sleep(CHECK_INTERVAL).await;
            if let Ok(Ok(control)) = unblock(move || Self::bind_default(bound)).await {
                self = control;
            }
        }
    }

    /// Serves requests until the future is dropped.
    pub(crate) async fn serve(self, service: StatusService, context: Context, ready: Ready) {
        let (path, listener) = self.into_bound().await;
        let _link = PidLink::create(&path);
        info!("control socket at {}", path.display());
        let mut limits = Limits::default();
        limits.connections_max = CONNECTIONS_MAX;
        limits.body_bytes_max = BODY_BYTES_MAX;
        let rejections = service.rejections();
        let routes = JoinDelay::new(Routes { service, context }, ready);
        serve(listener, routes, limits, rejections).await;
    }
}

fn control_error(path: &Path, error: io::Error) -> Failure {
    Failure::Control(format!(
        "cannot create the control socket {path:?}: {error}"
    ))
}

/// Calls `attempt` with each default socket directory in turn, and returns the first successful
/// result. If all fail, returns a warning.
fn in_default_directory<T>(attempt: impl Fn(&Directory) -> io::Result<T>) -> Result<T, String> {
    let mut problems = String::new();
    for directory in Directory::for_agent() {
        match attempt(&directory) {
            Ok(value) => return Ok(value),
            Err(error) => problems += &format!("{}: {error}; ", directory.path().display()),
        }
    }
    Err(format!(
        "no control socket, so `foca-agent members` and similar will fail: {problems}set a socket \
         path with --control PATH"
    ))
}
