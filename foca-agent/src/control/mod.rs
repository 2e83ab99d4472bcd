//! The control socket: the HTTP API for local clients, on a Unix socket.
//!
//! Access is controlled by the permissions of the socket file.

mod events;
pub(crate) mod filter_check;
mod listener;
mod query;
pub(crate) mod request;
mod routes;
mod socket;

use std::env;
use std::fs::{self, DirBuilder};
use std::io;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use foca_http::{Limits, StatusService, serve};
use tracing::{info, warn};

use crate::Failure;
use crate::cli::args::AgentOptions;
use crate::daemon::context::Context;
use listener::Listener;
use routes::Routes;
use socket::Socket;
pub(crate) use socket::connect;

/// The value of `--control` that disables the socket.
const DISABLED: &str = "none";

/// The default socket directory of an agent that runs as root.
const SYSTEM_DIRECTORY: &str = "/run/foca";

/// Leaves 32 for short requests while 16 queries and 16 event subscriptions are open.
const CONNECTIONS_MAX: usize = 64;
const BODY_BYTES_MAX: usize = 65_536;

/// A control socket that is bound but not yet served.
pub(crate) struct Control {
    socket: Socket,
    /// The socket's directory, unless `--control` chose it. The agent creates it if it is missing.
    default_directory: Option<PathBuf>,
}

impl Control {
    /// Binds the control socket, or returns `None` if it is disabled.
    ///
    /// Failing to bind an explicit `--control` path is an error. Failing to bind the default path
    /// only logs a warning and returns `None`.
    pub(crate) fn bind(options: &AgentOptions, bound: SocketAddr) -> Result<Option<Self>, Failure> {
        Ok(match &options.control {
            Some(path) if path.as_os_str() == DISABLED => None,
            Some(path) => Some(Self {
                socket: Socket::bind(path).map_err(|error| control_error(path, error))?,
                default_directory: None,
            }),
            None => bind_default(bound).inspect_err(warn_unavailable).ok(),
        })
    }

    /// Checks that the `--control` path is usable without binding it, and warns if there is
    /// neither such a path nor a default directory.
    ///
    /// An agent that still listens there is not an error, because a configuration is usually
    /// checked before a restart.
    pub(crate) fn check(options: &AgentOptions) -> Result<(), Failure> {
        match &options.control {
            Some(path) if path.as_os_str() != DISABLED => {
                Socket::check(path).map_err(|error| control_error(path, error))
            }
            Some(_) => Ok(()),
            None => {
                let _ = require_default_directory().inspect_err(warn_unavailable);
                Ok(())
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.socket.path()
    }

    /// Serves requests until the future is dropped.
    pub(crate) async fn serve(self, service: StatusService, context: Context) {
        let path = self.path().to_owned();
        let listener = match Listener::new(self) {
            Ok(listener) => listener,
            Err(error) => return warn!("cannot serve the control socket: {error}"),
        };
        info!("control socket at {}", path.display());
        let mut limits = Limits::default();
        limits.connections_max = CONNECTIONS_MAX;
        limits.body_bytes_max = BODY_BYTES_MAX;
        let rejections = service.rejections();
        let routes = Routes {
            service,
            tags: context.tags,
            handle: context.handle,
        };
        serve(listener, routes, limits, rejections).await;
    }
}

fn control_error(path: &Path, error: io::Error) -> Failure {
    Failure::Control {
        path: path.to_owned(),
        error,
    }
}

fn create_directory(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o750).create(path) {
        Err(_) if path.is_dir() => Ok(()),
        outcome => outcome,
    }
}

fn warn_unavailable(error: &io::Error) {
    warn!("no control socket, so `foca-agent members` and similar will fail: {error}");
}

fn require_default_directory() -> io::Result<PathBuf> {
    default_directory().ok_or_else(|| {
        io::Error::other("XDG_RUNTIME_DIR is not set; set a socket path with --control PATH")
    })
}

fn bind_default(bound: SocketAddr) -> io::Result<Control> {
    let directory = require_default_directory()?;
    let with_path = |error| io::Error::other(format!("{}: {error}", directory.display()));
    create_directory(&directory).map_err(with_path)?;
    let by_port = Socket::bind(&directory.join(format!("agent-{}.sock", bound.port())));
    // Another agent may use the same port on a different IP address.
    let socket = by_port
        .or_else(|_| Socket::bind(&directory.join(format!("agent-{bound}.sock"))))
        .map_err(with_path)?;
    Ok(Control {
        socket,
        default_directory: Some(directory),
    })
}

/// Returns the default socket directory: systemd's `RUNTIME_DIRECTORY`, else `/run/foca` for root,
/// else `$XDG_RUNTIME_DIR/foca`.
fn default_directory() -> Option<PathBuf> {
    let from_systemd = env::var_os("RUNTIME_DIRECTORY").and_then(|paths| {
        let first = paths.as_bytes().split(|byte| *byte == b':').next()?;
        (!first.is_empty()).then(|| PathBuf::from(std::ffi::OsStr::from_bytes(first)))
    });
    let is_root = || fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    from_systemd
        .or_else(|| is_root().then(|| PathBuf::from(SYSTEM_DIRECTORY)))
        .or_else(user_directory)
}

fn user_directory() -> Option<PathBuf> {
    let directory = env::var_os("XDG_RUNTIME_DIR").filter(|directory| !directory.is_empty())?;
    Some(Path::new(&directory).join("foca"))
}

/// Returns the directories that client commands search for control sockets.
pub(crate) fn socket_directories() -> Vec<PathBuf> {
    let mut paths = vec![PathBuf::from(SYSTEM_DIRECTORY)];
    for directory in default_directory().into_iter().chain(user_directory()) {
        if !paths.contains(&directory) {
            paths.push(directory);
        }
    }

    paths
}
