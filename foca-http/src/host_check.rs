//! Keeps foreign pages out.
//!
//! A page of another site can make a browser send requests to any address, and read the answers if the browser takes
//! that address for one of the site. For this, the request must name a host of that site (DNS rebinding).

use std::net::{IpAddr, SocketAddr};

use http::header::{HOST, HeaderValue};
use http::{HeaderMap, StatusCode};

use crate::Problem;

/// The names under which a server is reached.
pub(crate) struct Hosts {
    names: Vec<String>,
    is_local: bool,
}

impl Hosts {
    pub(crate) fn new(addr: SocketAddr, names: Vec<String>) -> Self {
        let is_local = addr.ip().to_canonical().is_loopback();
        Self { names, is_local }
    }

    /// Refuses a request under a foreign name. Machines that ask for health and metrics are no browsers, and may use
    /// any name of a service.
    pub(crate) fn check(&self, path: &str, headers: &HeaderMap) -> Result<(), Problem> {
        let is_for_all = match path {
            "/livez" | "/readyz" => true,
            "/metrics" => !self.is_local,
            _ => false,
        };
        if is_for_all || headers.get_all(HOST).iter().all(|host| self.knows(host)) {
            return Ok(());
        }
        let message = "this server is not known under that name: ask for its IP address, or allow the name (foca-agent run --http-host NAME)";
        Err(Problem::new(
            StatusCode::MISDIRECTED_REQUEST,
            "unknown_host",
            message,
        ))
    }

    fn knows(&self, host: &HeaderValue) -> bool {
        let Ok(host) = host.to_str() else {
            return false;
        };
        let is_port = |port: &str| port.bytes().all(|it| it.is_ascii_digit());
        let name = match host.rsplit_once(':') {
            Some((name, port)) if is_port(port) => name,
            _ => host,
        };
        let ip = name.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        ip.unwrap_or(name).parse::<IpAddr>().is_ok()
            || name.eq_ignore_ascii_case("localhost")
            || self.names.iter().any(|it| it.eq_ignore_ascii_case(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(bound: &str, path: &str, host: &str) -> bool {
        let hosts = Hosts::new(bound.parse().expect(bound), vec!["db1.internal".to_owned()]);
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().expect(host));
        hosts.check(path, &headers).is_ok()
    }

    #[test]
    fn hosts_are_addresses_or_were_named() {
        let known = [
            "127.0.0.1:9001",
            "127.0.0.1",
            "[::1]:9001",
            "[fe80::1]",
            "localhost:9001",
            "LocalHost",
            "DB1.internal:80",
        ];
        let foreign = [
            "evil.example",
            "evil.example:9001",
            "127.0.0.1.evil.example",
            "localhost.evil.example:80",
            "db1.internal.",
            "",
            ":9001",
        ];
        for host in known {
            assert!(is_allowed("127.0.0.1:9001", "/v1/members", host), "{host}");
        }
        for host in foreign {
            assert!(!is_allowed("127.0.0.1:9001", "/v1/members", host), "{host}");
            assert!(is_allowed("127.0.0.1:9001", "/livez", host), "{host}");
            assert!(!is_allowed("127.0.0.1:9001", "/metrics", host), "{host}");
            assert!(is_allowed("0.0.0.0:9001", "/metrics", host), "{host}");
            assert!(!is_allowed("0.0.0.0:9001", "/", host), "{host}");
        }
    }
}
