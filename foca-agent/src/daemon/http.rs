//! The read-only HTTP server of `--http`.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::thread;

use foca_http::{Limits, StatusService, serve};
use tokio::runtime::Builder;
use tracing::{info, warn};

use crate::Failure;
use crate::cli::args::AgentOptions;
use crate::daemon::address;

/// A TCP listener that is bound but not yet serving.
pub(crate) struct HttpServer {
    listener: TcpListener,
    addr: SocketAddr,
    names: Vec<String>,
}

impl HttpServer {
    /// Binds the `--http` address, if one is configured.
    pub(crate) fn bind(options: &AgentOptions) -> Result<Option<Self>, Failure> {
        let Some(text) = &options.http else {
            return Ok(None);
        };
        let addr = address::parse("--http", text)?;
        let bound = TcpListener::bind(addr).and_then(|listener| {
            listener.set_nonblocking(true)?;
            let addr = listener.local_addr()?;
            Ok((listener, addr))
        });
        let (listener, addr) = bound.map_err(|error| Failure::Bind { addr, error })?;
        let names = options.http_host.clone();
        Ok(Some(Self {
            listener,
            addr,
            names,
        }))
    }

    /// Serves requests on a dedicated thread, so that they cannot delay the node's acks. The thread
    /// runs until the process exits.
    pub(crate) fn serve(self, service: &StatusService) -> Result<(), Failure> {
        info!("serving HTTP at http://{}/", self.addr);
        warn_if_public(self.addr);
        let rejections = service.rejections();
        let service = service.with_host_check(self.addr, self.names);
        let runtime = Builder::new_current_thread().enable_all().build();
        let started = runtime.and_then(|runtime| {
            let listener = {
                let _guard = runtime.enter();
                tokio::net::TcpListener::from_std(self.listener)?
            };
            let server = serve(listener, service, Limits::default(), rejections);
            let thread = thread::Builder::new().name("foca-http".to_owned());
            thread.spawn(move || runtime.block_on(server))
        });
        let failed =
            |error: io::Error| Failure::Running(format!("cannot start the HTTP server: {error}"));
        started.map(drop).map_err(failed)
    }
}

pub(crate) fn warn_if_public(addr: SocketAddr) {
    if !addr.ip().is_loopback() {
        warn!(
            "every host that can reach {addr} can read the members of this cluster and their tags"
        );
    }
}
