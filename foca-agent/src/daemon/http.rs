//! The web address of `--http`: it shows what this agent knows, and commands nothing.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::thread;

use foca_http::{Board, Bounds, serve};
use tokio::runtime::Builder;
use tracing::{info, warn};

use crate::Failure;
use crate::cli::args::MemberOptions;
use crate::daemon::address;

/// A bound address that nobody answers at yet.
pub(crate) struct Web {
    listener: TcpListener,
    addr: SocketAddr,
    names: Vec<String>,
}

impl Web {
    /// Binds the address if there is one. An error in it is best found before others know of us.
    pub(crate) fn bind(all: &MemberOptions) -> Result<Option<Self>, Failure> {
        let Some(text) = &all.http else {
            return Ok(None);
        };
        let addr = address::parse("--http", text)?;
        let bound = TcpListener::bind(addr).and_then(|listener| {
            listener.set_nonblocking(true)?;
            let addr = listener.local_addr()?;
            Ok((listener, addr))
        });
        let (listener, addr) = bound.map_err(|error| Failure::Bind { addr, error })?;
        let names = all.http_host.clone();
        Ok(Some(Self {
            listener,
            addr,
            names,
        }))
    }

    /// Answers requests in a thread of its own, so that they never keep the member from answering others. It
    /// ends with the process.
    pub(crate) fn serve(self, board: &Board) -> Result<(), Failure> {
        info!("answering at http://{}/", self.addr);
        warn_if_public(self.addr);
        let (board, refused) = (board.served_at(self.addr, self.names), board.refused());
        let runtime = Builder::new_current_thread().enable_all().build();
        let started = runtime.and_then(|runtime| {
            let listener = {
                let _guard = runtime.enter();
                tokio::net::TcpListener::from_std(self.listener)?
            };
            let answer = serve(listener, board, Bounds::default(), refused);
            let thread = thread::Builder::new().name("foca-http".to_owned());
            thread.spawn(move || runtime.block_on(answer))
        });
        let failed =
            |error: io::Error| Failure::Running(format!("cannot answer at --http: {error}"));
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
