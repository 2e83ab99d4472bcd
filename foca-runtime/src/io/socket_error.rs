//! Classification of socket errors as transient or fatal, and local or remote.

use std::io::{self, ErrorKind};

foca_core::reasons! {
    /// Socket error counters, by category.
    pub struct SocketErrors;

    /// A category of socket error, as counted in the driver's statistics.
    pub enum SocketError {
        /// Forbidden by a firewall or by the system's policy.
        Denied: "denied", "denied";
        /// Interrupted by a signal.
        Interrupted: "interrupted", "interrupted";
        /// The system has no buffer space or file descriptor left.
        NoBuffers: "no_buffers", "no buffer space";
        /// Any other error.
        Other: "other", "other";
        /// ICMP port unreachable: no process listens at the destination.
        Refused: "refused", "refused";
        /// Connection reset, which is how Windows reports ICMP port unreachable.
        Reset: "reset", "reset";
        /// The operation timed out.
        TimedOut: "timed_out", "timed out";
        /// The datagram is longer than the path or the buffer allows.
        TooLong: "too_long", "too long";
        /// There is no route to the host or network, or the network is down.
        Unreachable: "unreachable", "unreachable";
        /// The socket is not ready.
        WouldBlock: "would_block", "would block";
    }
}

impl SocketError {
    /// All kinds, in the order of the counters.
    pub const ALL: [Self; 10] = Self::EVERY;

    /// Classifies an I/O error.
    #[must_use]
    pub fn of(error: &io::Error) -> Self {
        if let Some(kind) = error.raw_os_error().and_then(classify_code) {
            return kind;
        }
        let known = ERROR_KINDS.iter().find(|(kind, _)| *kind == error.kind());
        known.map_or(Self::Other, |(_, kind)| *kind)
    }

    /// Returns whether a socket is known to recover from this receive error by itself.
    #[must_use]
    pub const fn is_transient(self) -> bool {
        !matches!(self, Self::Other)
    }

    /// Returns whether a receive error means that the socket is permanently unusable.
    ///
    /// OS errors are checked against a list of fatal codes. Any other error, from an executor or an
    /// [`Io`](crate::io::Io), is fatal unless its kind is transient.
    #[must_use]
    pub fn is_fatal(error: &io::Error) -> bool {
        match error.raw_os_error() {
            Some(code) => FATAL_CODES.contains(&code),
            None => !Self::of(error).is_transient(),
        }
    }

    /// Returns whether the cause is local (the socket or the datagram's size), and so says nothing
    /// about the destination.
    #[must_use]
    pub const fn is_local(self) -> bool {
        matches!(
            self,
            Self::Interrupted | Self::NoBuffers | Self::TooLong | Self::WouldBlock
        )
    }
}

const ERROR_KINDS: [(ErrorKind, SocketError); 12] = [
    (ErrorKind::AddrNotAvailable, SocketError::Unreachable),
    (ErrorKind::ConnectionAborted, SocketError::Reset),
    (ErrorKind::ConnectionRefused, SocketError::Refused),
    (ErrorKind::ConnectionReset, SocketError::Reset),
    (ErrorKind::HostUnreachable, SocketError::Unreachable),
    (ErrorKind::Interrupted, SocketError::Interrupted),
    (ErrorKind::NetworkDown, SocketError::Unreachable),
    (ErrorKind::NetworkUnreachable, SocketError::Unreachable),
    (ErrorKind::OutOfMemory, SocketError::NoBuffers),
    (ErrorKind::PermissionDenied, SocketError::Denied),
    (ErrorKind::TimedOut, SocketError::TimedOut),
    (ErrorKind::WouldBlock, SocketError::WouldBlock),
];

/// OS error codes that mean that the socket is unusable.
///
/// Never add a code that an ICMP message can produce, because any router could then stop the
/// driver.
#[cfg(unix)]
const FATAL_CODES: [i32; 6] = [
    libc::EBADF,
    libc::EFAULT,
    libc::EINVAL,
    libc::ENOTCONN,
    libc::ENOTSOCK,
    libc::ESHUTDOWN,
];

/// The fatal codes on Windows: `WSAEBADF`, `WSAEFAULT`, `WSAEINVAL`, `WSAENOTSOCK`,
/// `WSAEOPNOTSUPP`, `WSAESHUTDOWN`, `WSANOTINITIALISED`.
#[cfg(windows)]
const FATAL_CODES: [i32; 7] = [10_009, 10_014, 10_022, 10_038, 10_045, 10_058, 10_093];

#[cfg(not(any(unix, windows)))]
const FATAL_CODES: [i32; 0] = [];

/// Classifies the OS error codes that have no `ErrorKind`.
#[cfg(unix)]
const fn classify_code(code: i32) -> Option<SocketError> {
    match code {
        libc::EMFILE | libc::ENFILE | libc::ENOBUFS => Some(SocketError::NoBuffers),
        libc::EMSGSIZE => Some(SocketError::TooLong),
        // ICMP "host unknown", "source route failed" and "parameter problem".
        libc::EHOSTDOWN | libc::EOPNOTSUPP | libc::EPROTO => Some(SocketError::Unreachable),
        // ICMP "source host isolated".
        #[cfg(any(target_os = "linux", target_os = "android"))]
        libc::ENONET => Some(SocketError::Unreachable),
        libc::ENOPROTOOPT => Some(SocketError::Refused),
        _ => None,
    }
}

/// Classifies the OS error codes that have no `ErrorKind`.
#[cfg(windows)]
const fn classify_code(code: i32) -> Option<SocketError> {
    const WSAEMFILE: i32 = 10_024;
    const WSAEMSGSIZE: i32 = 10_040;
    const WSAENETRESET: i32 = 10_052;
    const WSAENOBUFS: i32 = 10_055;
    const WSAEHOSTDOWN: i32 = 10_064;
    match code {
        WSAEMFILE | WSAENOBUFS => Some(SocketError::NoBuffers),
        WSAEMSGSIZE => Some(SocketError::TooLong),
        WSAENETRESET => Some(SocketError::Reset),
        WSAEHOSTDOWN => Some(SocketError::Unreachable),
        _ => None,
    }
}

#[cfg(not(any(unix, windows)))]
const fn classify_code(_: i32) -> Option<SocketError> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_kind_has_its_counter() {
        let mut errors = SocketErrors::default();
        for (index, kind) in SocketError::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index);
            for _ in 0..=index {
                errors.count(kind);
            }
        }
        for (index, kind) in SocketError::ALL.into_iter().enumerate() {
            assert_eq!(errors.of(kind), index as u64 + 1);
        }
        assert_eq!(errors.total(), 55);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn linux_icmp_and_queue_errors_are_transient() {
        // Linux error numbers on common architectures.
        let codes = [
            (1, SocketError::Denied),        // EPERM
            (4, SocketError::Interrupted),   // EINTR
            (11, SocketError::WouldBlock),   // EAGAIN
            (12, SocketError::NoBuffers),    // ENOMEM
            (13, SocketError::Denied),       // EACCES
            (23, SocketError::NoBuffers),    // ENFILE
            (24, SocketError::NoBuffers),    // EMFILE
            (90, SocketError::TooLong),      // EMSGSIZE
            (99, SocketError::Unreachable),  // EADDRNOTAVAIL
            (100, SocketError::Unreachable), // ENETDOWN
            (101, SocketError::Unreachable), // ENETUNREACH
            (104, SocketError::Reset),       // ECONNRESET
            (105, SocketError::NoBuffers),   // ENOBUFS
            (110, SocketError::TimedOut),    // ETIMEDOUT
            (111, SocketError::Refused),     // ECONNREFUSED
            (112, SocketError::Unreachable), // EHOSTDOWN
            (113, SocketError::Unreachable), // EHOSTUNREACH
        ];
        for (code, kind) in codes {
            assert_eq!(
                SocketError::of(&io::Error::from_raw_os_error(code)),
                kind,
                "{code}"
            );
            assert!(kind.is_transient());
            assert!(!SocketError::is_fatal(&io::Error::from_raw_os_error(code)));
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn invalid_socket_errors_are_fatal() {
        // EBADF, EINVAL, ENOTSOCK.
        for code in [9, 22, 88] {
            let error = io::Error::from_raw_os_error(code);
            assert_eq!(SocketError::of(&error), SocketError::Other, "{code}");
            assert!(SocketError::is_fatal(&error), "{code}");
        }
        let executor_ended = io::Error::other("the reactor is gone");
        assert!(SocketError::is_fatal(&executor_ended));
        // EIO, and a code that no system has yet.
        for code in [5, 4_000] {
            let error = io::Error::from_raw_os_error(code);
            assert_eq!(SocketError::of(&error), SocketError::Other, "{code}");
            assert!(!SocketError::is_fatal(&error), "{code}");
        }
    }
}
