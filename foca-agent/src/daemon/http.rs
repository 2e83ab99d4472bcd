//! The read-only HTTP server of `--http`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::thread;

use foca_http::{Limits, StatusService, serve};
use tokio::runtime::Builder;
use tracing::{info, warn};

use crate::Failure;
use crate::cli::args::AgentOptions;
use crate::daemon::address;

/// The port of an `--http` address that has none.
const DEFAULT_PORT: u16 = 7947;

/// A TCP listener that is bound but not yet serving.
pub(crate) struct HttpServer {
    listener: TcpListener,
    addr: SocketAddr,
    names: Vec<String>,
}

impl HttpServer {
    /// Binds the `--http` address, if one is configured. `gossip` is the node's address.
    pub(crate) fn bind(
        options: &AgentOptions,
        gossip: SocketAddr,
    ) -> Result<Option<Self>, Failure> {
        let Some(text) = &options.http else {
            return Ok(None);
        };
        let addr = parse_addr(text, gossip)?;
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

/// Parses the value of `--http`: `IP:PORT`, an IP address alone, or `:PORT`.
///
/// `:PORT` is the wildcard address in the family of `gossip`, so that one configuration works on
/// IPv4 and IPv6 hosts.
pub(crate) fn parse_addr(text: &str, gossip: SocketAddr) -> Result<SocketAddr, Failure> {
    let bracketed = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    if let Ok(ip) = bracketed.unwrap_or(text).parse() {
        return Ok(SocketAddr::new(ip, DEFAULT_PORT));
    }
    if let Some(Ok(port)) = text.strip_prefix(':').map(str::parse) {
        let wildcard = match gossip {
            SocketAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
            SocketAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
        };
        return Ok(SocketAddr::new(wildcard, port));
    }
    address::parse("--http", text)
}

pub(crate) fn warn_if_public(addr: SocketAddr) {
    if !addr.ip().is_loopback() {
        warn!(
            "every host that can reach {addr} can read the members of this cluster and their tags"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str, gossip: &str) -> Result<String, Failure> {
        parse_addr(text, gossip.parse().expect(gossip)).map(|addr| addr.to_string())
    }

    #[test]
    fn port_or_ip_address_can_be_omitted() {
        for (text, gossip, expected) in [
            ("127.0.0.1:80", "[::]:1", "127.0.0.1:80"),
            ("10.0.0.1", "[::]:1", "10.0.0.1:7947"),
            ("::1", "0.0.0.0:1", "[::1]:7947"),
            ("[fd00::1]", "0.0.0.0:1", "[fd00::1]:7947"),
            (":80", "10.0.0.1:1", "0.0.0.0:80"),
            (":80", "[fd00::1]:1", "[::]:80"),
        ] {
            assert_eq!(parse(text, gossip).expect(text), expected);
        }
    }

    #[test]
    fn malformed_address_is_rejected() {
        for text in ["", ":", "80", ":65536", "10.0.0.1:", "localhost:80"] {
            let failure = parse(text, "0.0.0.0:1").expect_err(text);
            assert_eq!(failure.exit_code(), 3);
        }
    }
}
