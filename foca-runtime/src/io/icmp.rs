//! ICMP port unreachable errors on unconnected UDP sockets. Linux only.

use std::io;
use std::net::{SocketAddr, UdpSocket};

/// Maximum attempts per socket operation. Each pending ICMP error makes one attempt fail, and more
/// errors can arrive at any time.
const ATTEMPTS_MAX: usize = if cfg!(target_os = "linux") { 4 } else { 1 };

/// Enables ICMP error reporting (`IP_RECVERR`), for [`recv_icmp_error`]. Does nothing except on
/// Linux.
///
/// Every later operation on the socket must be wrapped in [`retry_on_icmp_error`].
pub fn enable_icmp_errors(socket: &UdpSocket) {
    system::enable(socket);
}

/// Runs a socket operation, and retries it a few times if it fails.
///
/// With ICMP errors enabled, Linux reports an error for an earlier datagram by failing the next
/// operation on the socket, without performing it.
///
/// # Errors
///
/// Returns the error of the last attempt.
pub fn retry_on_icmp_error<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..ATTEMPTS_MAX {
        match operation() {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {}
            outcome => return outcome,
        }
    }
    operation()
}

/// Reads the next ICMP port unreachable error without blocking. Writes the start of the datagram
/// that caused it to `quoted`, and returns the length written and the datagram's destination.
#[must_use]
pub fn recv_icmp_error(socket: &UdpSocket, quoted: &mut [u8]) -> Option<(usize, SocketAddr)> {
    system::take(socket, quoted)
}

#[cfg(target_os = "linux")]
mod system {
    use super::{SocketAddr, UdpSocket};
    use std::io::IoSliceMut;
    use std::os::fd::AsRawFd as _;

    use nix::cmsg_space;
    use nix::errno::Errno;
    use nix::libc::{sock_extended_err, sockaddr_in6};
    use nix::sys::socket::sockopt::{Ipv4RecvErr, Ipv6RecvErr};
    use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt};

    pub(super) fn enable(socket: &UdpSocket) {
        // Failure only means that no errors are reported. An IPv6 socket can also send to IPv4.
        let _ = setsockopt(socket, Ipv4RecvErr, &true);
        if socket.local_addr().is_ok_and(|addr| addr.is_ipv6()) {
            let _ = setsockopt(socket, Ipv6RecvErr, &true);
        }
    }

    pub(super) fn take(socket: &UdpSocket, quoted: &mut [u8]) -> Option<(usize, SocketAddr)> {
        loop {
            let mut control = cmsg_space!(sock_extended_err, sockaddr_in6);
            let mut parts = [IoSliceMut::new(quoted)];
            let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
            let fd = socket.as_raw_fd();
            let message =
                recvmsg::<SockaddrStorage>(fd, &mut parts, Some(&mut control), flags).ok()?;
            let is_port_unreachable = message
                .cmsgs()
                .is_ok_and(|mut all| all.any(|cmsg| is_port_unreachable(&cmsg)));
            let to = message.address.as_ref().and_then(address);
            if let Some(to) = to.filter(|_| is_port_unreachable) {
                return Some((message.bytes, to));
            }
        }
    }

    fn is_port_unreachable(message: &ControlMessageOwned) -> bool {
        let (ControlMessageOwned::Ipv4RecvErr(error, _)
        | ControlMessageOwned::Ipv6RecvErr(error, _)) = message
        else {
            return false;
        };
        error.ee_errno == Errno::ECONNREFUSED as u32
    }

    /// Converts a socket address, mapping IPv4-mapped IPv6 addresses back to IPv4.
    fn address(name: &SockaddrStorage) -> Option<SocketAddr> {
        let v4 = name.as_sockaddr_in().map(|v4| SocketAddr::V4((*v4).into()));
        let v6 = || {
            name.as_sockaddr_in6()
                .map(|v6| SocketAddr::V6((*v6).into()))
        };
        let addr = v4.or_else(v6)?;
        Some(SocketAddr::new(addr.ip().to_canonical(), addr.port()))
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use super::{SocketAddr, UdpSocket};

    pub(super) const fn enable(_: &UdpSocket) {}

    pub(super) const fn take(_: &UdpSocket, _: &mut [u8]) -> Option<(usize, SocketAddr)> {
        None
    }
}
