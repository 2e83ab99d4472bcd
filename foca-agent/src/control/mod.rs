//! The control socket: programs of this host ask the agent and command it. The mode of its file decides who may.

mod events;
pub(crate) mod filter_check;
mod listener;
mod query;
mod request;
mod routes;
mod socket;

use std::env;
use std::fs::{self, DirBuilder};
use std::io;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use foca_http::{Board, Bounds, serve};
use tracing::{info, warn};

use crate::Failure;
use crate::cli::args::MemberOptions;
use crate::daemon::context::Context;
use listener::Listener;
use routes::Routes;
use socket::Socket;
pub(crate) use socket::connect;

/// What `--control` says in place of a path.
const NONE: &str = "none";

/// The folder where systemd and administrators keep sockets.
const OF_ROOT: &str = "/run/foca";

/// Leaves 32 for short requests while 16 queries and 16 event subscriptions are open.
const CONNECTIONS_MAX: usize = 64;
const BODY_BYTES_MAX: usize = 65_536;

/// A socket that nobody answers at yet.
pub(crate) struct Control {
    socket: Socket,
    /// The socket's directory, unless `--control` chose it. The agent creates it if it is missing.
    default_directory: Option<PathBuf>,
}

impl Control {
    /// Makes the socket. Only if the options name it, an error ends the agent.
    pub(crate) fn bind(
        options: &MemberOptions,
        bound: SocketAddr,
    ) -> Result<Option<Self>, Failure> {
        Ok(match &options.control {
            Some(path) if path.as_os_str() == NONE => None,
            Some(path) => Some(Self {
                socket: Socket::bind(path).map_err(|error| unusable(path, error))?,
                default_directory: None,
            }),
            None => by_default(bound)
                .inspect_err(|error| {
                    warn!(
                        "no commands, such as `foca-agent members`, can reach this agent: {error}"
                    );
                })
                .ok(),
        })
    }

    /// Reports what would keep [`bind`](Self::bind) from using `--control`, other than an agent
    /// that still listens there: a configuration is usually checked before a restart.
    pub(crate) fn check(options: &MemberOptions) -> Result<(), Failure> {
        match &options.control {
            Some(path) if path.as_os_str() != NONE => {
                Socket::check(path).map_err(|error| unusable(path, error))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.socket.path()
    }

    /// Answers for as long as it is polled.
    pub(crate) async fn serve(self, board: Board, context: Context) {
        let path = self.path().to_owned();
        let listener = match Listener::new(self) {
            Ok(listener) => listener,
            Err(error) => return warn!("no commands can reach this agent: {error}"),
        };
        info!("commands reach this agent at {}", path.display());
        let mut bounds = Bounds::default();
        (bounds.connections_max, bounds.body_bytes_max) = (CONNECTIONS_MAX, BODY_BYTES_MAX);
        let refused = board.refused();
        let routes = Routes {
            board,
            tags: context.tags,
            handle: context.handle,
        };
        serve(listener, routes, bounds, refused).await;
    }
}

fn unusable(path: &Path, error: io::Error) -> Failure {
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

fn by_default(bound: SocketAddr) -> io::Result<Control> {
    let folder = folder().ok_or_else(|| {
        io::Error::other("XDG_RUNTIME_DIR is not set; --control PATH names a place for its socket")
    })?;
    let with_path = |error| io::Error::other(format!("{}: {error}", folder.display()));
    create_directory(&folder).map_err(with_path)?;
    let of_port = Socket::bind(&folder.join(format!("agent-{}.sock", bound.port())));
    // Another agent can have the same port at another address.
    let socket = of_port
        .or_else(|_| Socket::bind(&folder.join(format!("agent-{bound}.sock"))))
        .map_err(with_path)?;
    Ok(Control {
        socket,
        default_directory: Some(folder),
    })
}

/// Where an agent makes its socket.
fn folder() -> Option<PathBuf> {
    let of_systemd = env::var_os("RUNTIME_DIRECTORY").and_then(|folders| {
        let first = folders.as_bytes().split(|byte| *byte == b':').next()?;
        (!first.is_empty()).then(|| PathBuf::from(std::ffi::OsStr::from_bytes(first)))
    });
    let is_root = || fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    of_systemd
        .or_else(|| is_root().then(|| PathBuf::from(OF_ROOT)))
        .or_else(of_user)
}

fn of_user() -> Option<PathBuf> {
    let folder = env::var_os("XDG_RUNTIME_DIR").filter(|folder| !folder.is_empty())?;
    Some(Path::new(&folder).join("foca"))
}

/// Where commands look for the sockets of agents.
pub(crate) fn folders() -> Vec<PathBuf> {
    let mut folders = vec![PathBuf::from(OF_ROOT)];
    for folder in folder().into_iter().chain(of_user()) {
        if !folders.contains(&folder) {
            folders.push(folder);
        }
    }
    folders
}
