//! The choice between UDP and TCP, and the binding of their sockets.

use std::fmt;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::str::FromStr;

use crate::io::bind::{explain, listen};
use crate::io::icmp::enable_icmp_errors;
use crate::macros::impl_error;

/// Maximum number of ports tried when binding to port 0, because a port that is free for TCP may be
/// taken for UDP.
const PORT_ATTEMPTS: usize = 32;

/// The built-in transports of a node. It sends on the first and receives on all, with one port
/// number.
///
/// To switch a running cluster to TCP, restart all members with `udp,tcp`, then with `tcp,udp`, and
/// then with `tcp`. The reverse order switches back.
///
/// ```
/// # use foca_runtime::Transports;
/// assert_eq!("tcp,udp".parse(), Ok(Transports::TcpUdp));
/// ```
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
#[non_exhaustive]
pub enum Transports {
    /// `udp`: sends and receives on UDP only.
    #[default]
    Udp,
    /// `udp,tcp`: sends on UDP, and also receives on TCP.
    UdpTcp,
    /// `tcp,udp`: sends on TCP, and also receives on UDP.
    TcpUdp,
    /// `tcp`: sends and receives on TCP only.
    Tcp,
}

impl Transports {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::UdpTcp => "udp,tcp",
            Self::TcpUdp => "tcp,udp",
            Self::Tcp => "tcp",
        }
    }
}

impl fmt::Display for Transports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Transports {
    type Err = TransportsError;

    fn from_str(text: &str) -> Result<Self, TransportsError> {
        let all = [Self::Udp, Self::UdpTcp, Self::TcpUdp, Self::Tcp];
        let found = all.into_iter().find(|list| list.as_str() == text);
        found.ok_or(TransportsError)
    }
}

/// A string that names no [`Transports`].
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub struct TransportsError;

impl fmt::Display for TransportsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"expected "udp", "tcp", "udp,tcp" or "tcp,udp""#)
    }
}

impl_error!(TransportsError, InvalidInput);

/// The sockets for a list of [`Transports`], before they are registered with an executor.
#[derive(Debug)]
pub struct BoundSockets {
    pub(crate) udp: Option<UdpSocket>,
    pub(crate) tcp: Option<TcpListener>,
    pub(crate) sends_tcp: bool,
    addr: SocketAddr,
}

impl BoundSockets {
    /// Binds the sockets. Port 0 picks a port that is free for all of them.
    ///
    /// # Errors
    ///
    /// Returns the system error, with the address and a remedy added to its message.
    pub fn bind(addr: SocketAddr, transports: Transports) -> io::Result<Self> {
        Self::bind_raw(addr, transports).map_err(|error| explain(addr, &error))
    }

    /// Binds the sockets like [`bind`](Self::bind).
    ///
    /// # Errors
    ///
    /// Returns the unchanged system error.
    pub fn bind_raw(addr: SocketAddr, transports: Transports) -> io::Result<Self> {
        let attempts = if addr.port() == 0 { PORT_ATTEMPTS } else { 1 };
        for _ in 1..attempts {
            match Self::bind_once(addr, transports) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => return bound,
            }
        }
        Self::bind_once(addr, transports)
    }

    fn bind_once(addr: SocketAddr, transports: Transports) -> io::Result<Self> {
        let mut bound = Self {
            udp: None,
            tcp: None,
            sends_tcp: matches!(transports, Transports::Tcp | Transports::TcpUdp),
            addr,
        };
        if transports != Transports::Udp {
            bound.addr = bound.tcp.insert(listen(addr)?).local_addr()?;
        }
        if transports != Transports::Tcp {
            let socket = bound.udp.insert(UdpSocket::bind(bound.addr)?);
            enable_icmp_errors(socket);
            bound.addr = socket.local_addr()?;
        }
        Ok(bound)
    }

    /// Returns the bound address, including the port that was picked for port 0.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns the UDP socket, if there is one.
    #[must_use]
    pub const fn udp(&self) -> Option<&UdpSocket> {
        self.udp.as_ref()
    }

    /// Returns the TCP listener, if there is one.
    #[must_use]
    pub const fn tcp(&self) -> Option<&TcpListener> {
        self.tcp.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_list_binds_its_sockets_to_one_port() {
        for text in ["udp", "udp,tcp", "tcp,udp", "tcp"] {
            let transports: Transports = text.parse().expect(text);
            assert_eq!(transports.to_string(), text);
            let bound = BoundSockets::bind(([127, 0, 0, 1], 0).into(), transports).expect(text);
            let addr = bound.local_addr();
            let udp = bound.udp().map(|udp| udp.local_addr().expect(text));
            let tcp = bound.tcp().map(|tcp| tcp.local_addr().expect(text));
            assert_eq!(udp, text.contains("udp").then_some(addr));
            assert_eq!(tcp, text.contains("tcp").then_some(addr));
            assert_eq!(bound.sends_tcp, text.starts_with("tcp"));
            let error = BoundSockets::bind(addr, transports).expect_err(text);
            assert!(error.to_string().contains("another port"), "{error}");
        }
        for text in ["", "quic", "tcp,tcp", "udp,", "TCP"] {
            assert_eq!(text.parse::<Transports>(), Err(TransportsError));
        }
    }
}
