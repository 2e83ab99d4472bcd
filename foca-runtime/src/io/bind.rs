//! Socket binding with actionable error messages.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Socket, Type};

/// Requested length of the accept queue, which the system may cap. If a burst of joining members or
/// idle connections overflows it, members' dials are dropped too.
const BACKLOG: i32 = 4_096;

/// Maximum TCP segment size. Like a datagram of the default size, such a segment fits the minimum MTU
/// of IPv6, so it does not depend on path MTU discovery, which fails where ICMP is filtered.
#[cfg(unix)]
const SEGMENT_BYTES_MAX: u32 = 1_220;

/// Binds a UDP socket. Port 0 lets the operating system choose.
///
/// # Errors
///
/// Returns the system error, with the address and a remedy added to its message.
pub fn bind_udp(addr: SocketAddr) -> io::Result<UdpSocket> {
    UdpSocket::bind(addr).map_err(|error| explain(addr, &error))
}

/// Binds a non-blocking listener. This succeeds even if an earlier process left connections on the
/// port in `TIME_WAIT`.
///
/// # Errors
///
/// Returns the system error.
pub fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = open_tcp(addr)?;
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

pub(crate) fn open_tcp(addr: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    // Dialled sockets need it too, because their source port may be the port of a member that is
    // restarting. On Windows the option would let two listeners share a port.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    // Accepted sockets inherit it. Some systems refuse it before the connection is established.
    #[cfg(unix)]
    let _ = socket.set_tcp_mss(SEGMENT_BYTES_MAX);
    Ok(socket)
}

/// Adds the address and a remedy to the message of a bind error.
pub(crate) fn explain(addr: SocketAddr, error: &io::Error) -> io::Error {
    let kind = error.kind();
    let remedy = if kind == ErrorKind::AddrInUse {
        ": use another port, or 0 to pick a free one"
    } else if kind == ErrorKind::AddrNotAvailable {
        ": not a local address; bind to a wildcard address and advertise this one in the \
             identity"
    } else {
        ""
    };
    io::Error::new(kind, format!("cannot bind to {addr}: {error}{remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_address_is_explained() {
        let addr = SocketAddr::from(([192, 0, 2, 1], 7_000));
        let error = explain(addr, &ErrorKind::AddrNotAvailable.into());
        let text = error.to_string();
        assert_eq!(error.kind(), ErrorKind::AddrNotAvailable);
        assert!(
            text.starts_with("cannot bind to 192.0.2.1:7000: "),
            "{text}"
        );
        assert!(text.contains("bind to a wildcard address"), "{text}");
    }

    #[test]
    fn bind_errors_name_address_and_remedy() {
        let taken = bind_udp(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
        let addr = taken.local_addr().expect("a bound socket");
        let error = bind_udp(addr).expect_err("a port in use");
        assert_eq!(error.kind(), ErrorKind::AddrInUse);
        let text = format!("{error:?}");
        assert!(
            text.contains(&addr.to_string()) && text.contains("another port"),
            "{text}"
        );
    }
}
