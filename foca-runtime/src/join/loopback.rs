//! The warning about a loopback address in a cluster of several hosts.

use std::net::SocketAddr;

use foca_core::Instant;
use if_addrs::{Interface, get_if_addrs};

use crate::log_throttle::LogThrottle;
use crate::{Address as _, Addressable};

#[derive(Default)]
pub(crate) struct LoopbackCheck {
    log: LogThrottle,
}

impl LoopbackCheck {
    /// Warns if the node's loopback address cuts it off from the seed or peer at `addr`.
    pub(crate) fn check<I: Addressable>(&mut self, now: Instant, own: &I, addr: &I::Addr) {
        // Listing the interfaces takes system calls, so skip it while the log is throttled.
        if now >= self.log.window_end() && is_cut_off(own, addr) && self.log.admit(now) {
            tracing::warn!(
                "a member on the loopback address {} cannot reach other hosts, such as {}: bind and \
                 advertise an address that they can reach, or bind a wildcard such as 0.0.0.0",
                own.endpoint(),
                addr.to_endpoint()
            );
        }
    }
}

/// Returns whether `own` is a loopback address, and `addr` is on another host.
pub(crate) fn is_cut_off<I: Addressable>(own: &I, addr: &I::Addr) -> bool {
    own.addr().to_socket_addr().is_some_and(is_loopback)
        && addr.to_socket_addr().is_some_and(is_remote)
}

fn is_remote(addr: SocketAddr) -> bool {
    let has_addr = |interface: &Interface| interface.ip() == addr.ip().to_canonical();
    !is_loopback(addr) && !get_if_addrs().is_ok_and(|all| all.iter().any(has_addr))
}

pub(crate) fn is_loopback(addr: SocketAddr) -> bool {
    addr.ip().to_canonical().is_loopback()
}
