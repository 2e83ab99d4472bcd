//! `Host` header validation against DNS rebinding.
//!
//! A malicious site can point its own domain at this server's address, which lets its scripts read
//! the responses. Such requests carry that domain in the `Host` header, so unknown names are
//! rejected.

use std::net::{IpAddr, SocketAddr};

use http::header::{HOST, HeaderValue};
use http::{HeaderMap, StatusCode};

use crate::Problem;

/// The host names that a server accepts, in addition to IP addresses and `localhost`.
pub(crate) struct HostCheck {
    names: Vec<String>,
    is_loopback: bool,
}

impl HostCheck {
    pub(crate) fn new(addr: SocketAddr, names: Vec<String>) -> Self {
        let is_loopback = addr.ip().to_canonical().is_loopback();
        Self { names, is_loopback }
    }

    /// Rejects a request whose `Host` header is not allowed. Health checks, and metrics on a
    /// non-loopback address, are exempt because load balancers and scrapers may use any DNS name.
    pub(crate) fn check(&self, path: &str, headers: &HeaderMap) -> Result<(), Problem> {
        let is_exempt = match path {
            "/livez" | "/readyz" => true,
            "/metrics" => !self.is_loopback,
            _ => false,
        };
        if is_exempt
            || headers
                .get_all(HOST)
                .iter()
                .all(|host| self.is_allowed(host))
        {
            return Ok(());
        }
        let message = "host not allowed; use the IP address, or allow the name with `foca-agent run --http-host NAME`";
        Err(Problem::new(
            StatusCode::MISDIRECTED_REQUEST,
            "unknown_host",
            message,
        ))
    }

    fn is_allowed(&self, host: &HeaderValue) -> bool {
        let Ok(host) = host.to_str() else {
            return false;
        };
        let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
        let name = match host.rsplit_once(':') {
            Some((name, port)) if is_port(port) => name,
            _ => host,
        };
        let ip = name
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        ip.unwrap_or(name).parse::<IpAddr>().is_ok()
            || name.eq_ignore_ascii_case("localhost")
            || self
                .names
                .iter()
                .any(|allowed| allowed.eq_ignore_ascii_case(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(bound: &str, path: &str, host: &str) -> bool {
        let hosts = HostCheck::new(bound.parse().expect(bound), vec!["db1.internal".to_owned()]);
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().expect(host));
        hosts.check(path, &headers).is_ok()
    }

    #[test]
    fn only_ip_addresses_and_listed_names_are_allowed() {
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
