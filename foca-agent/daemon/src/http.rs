//! The read-only HTTP server of `--http`.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc;

use foca_agent_api::address;
use foca_agent_os::error::Failure;
use foca_agent_os::tasks::Tasks;
use foca_agent_os::thread::spawn_thread;
use foca_http::{Limits, StatusService, serve};
use foca_runtime_tokio::Transports;
use tokio::runtime::{Builder, Runtime};
use tracing::info;

use crate::join_delay::JoinDelay;
use crate::local_address;
use crate::options::run_args::{AgentOptions, HttpAccess};
use crate::ready::Ready;

/// The port to use if the `--http` address does not specify one.
const DEFAULT_PORT: u16 = 7947;

/// A TCP listener that is bound but not yet serving.
pub(crate) struct HttpServer {
    listener: TcpListener,
    addr: SocketAddr,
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
        check_port(addr, gossip, options.transport)?;
        let bound = TcpListener::bind(addr).and_then(|listener| {
            listener.set_nonblocking(true)?;
            let addr = listener.local_addr()?;
            Ok((listener, addr))
        });
        let (listener, addr) = bound.map_err(|error| Failure::Bind { addr, error })?;
        Ok(Some(Self { listener, addr }))
    }

    /// Serves requests on a dedicated thread, so that they cannot delay the node's acks. The thread
    /// runs until the process exits, and a task in `tasks` passes on its panic.
    pub(crate) fn serve(
        self,
        options: &AgentOptions,
        service: &StatusService,
        ready: Ready,
        tasks: &mut Tasks,
    ) -> Result<(), Failure> {
        info!("serving HTTP at http://{}/", self.addr);
        let rejections = service.rejections();
        let mut service = service.with_host_check(self.addr, options.http_host.clone());
        if options.http_access == Some(HttpAccess::Public) {
            service = service.with_public_access();
        }
        let service = JoinDelay::new(service, ready);

        // The thread creates its own runtime, because dropping one here after an error would panic.
        let (report, startup) = mpsc::channel();
        let run = move || match register(self.listener) {
            Ok((runtime, listener)) => {
                drop(report);
                runtime.block_on(serve(listener, service, Limits::default(), rejections));
            }
            Err(error) => drop(report.send(error)),
        };

        let failed =
            |error: io::Error| Failure::Running(format!("cannot start the HTTP server: {error}"));
        let stopped = spawn_thread("foca-http", run).map_err(failed)?;
        // The channel closes without a message once the server has started.
        if let Ok(error) = startup.recv() {
            return Err(failed(error));
        }
        tasks.spawn(async { stopped.await.expect("the HTTP server does not panic") });
        Ok(())
    }
}

/// Registers `listener` with a new runtime.
fn register(listener: TcpListener) -> io::Result<(Runtime, tokio::net::TcpListener)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let listener = runtime.block_on(async { tokio::net::TcpListener::from_std(listener) })?;
    Ok((runtime, listener))
}

/// Parses the value of `--http`: `IP:PORT`, an IP address alone, or `:PORT`.
///
/// `:PORT` means the wildcard address in the IP family of `gossip`, the node's own address, so that
/// one configuration works on both IPv4 and IPv6 hosts.
pub fn parse_addr(text: &str, gossip: SocketAddr) -> Result<SocketAddr, Failure> {
    let bracketed = text
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    if let Ok(ip) = bracketed.unwrap_or(text).parse() {
        return Ok(SocketAddr::new(ip, DEFAULT_PORT));
    }
    if let Some(Ok(port)) = text.strip_prefix(':').map(str::parse) {
        return Ok(SocketAddr::new(address::wildcard(gossip), port));
    }
    local_address::parse("--http", text)
}

/// Fails if the HTTP address `addr` conflicts with the gossip address, which is possible only if
/// gossip uses TCP.
pub(crate) fn check_port(
    addr: SocketAddr,
    gossip: SocketAddr,
    transports: Transports,
) -> Result<(), Failure> {
    let has_wildcard = addr.ip().is_unspecified() || gossip.ip().is_unspecified();
    let overlaps = addr.ip() == gossip.ip() || (has_wildcard && addr.is_ipv4() == gossip.is_ipv4());
    if transports != Transports::Udp && overlaps && addr.port() == gossip.port() && addr.port() != 0
    {
        let error = io::Error::other("--http needs another port than the TCP transport");
        return Err(Failure::Bind { addr, error });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_is_shared_only_with_udp() {
        for (http, gossip, transports, is_ok) in [
            ("127.0.0.1:1", "127.0.0.1:1", Transports::Udp, true),
            ("127.0.0.1:1", "127.0.0.1:1", Transports::UdpTcp, false),
            ("127.0.0.1:1", "0.0.0.0:1", Transports::Tcp, false),
            ("127.0.0.1:1", "127.0.0.2:1", Transports::Tcp, true),
            ("127.0.0.1:1", "127.0.0.1:2", Transports::Tcp, true),
            ("127.0.0.1:0", "127.0.0.1:0", Transports::Tcp, true),
        ] {
            let checked = check_port(http.parse().unwrap(), gossip.parse().unwrap(), transports);
            assert_eq!(checked.is_ok(), is_ok, "{http} {gossip}");
        }
    }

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
