//! Loopback ports that no other test gets, not even after their member has stopped.
//!
//! The kernel may give a released port to the next socket that binds port 0. That socket then
//! receives what peers still send to the stopped member, and keeps the member from restarting.

use std::cell::RefCell;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::process;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Below the ephemeral ports of Linux, macOS and Windows.
const PORTS: Range<u16> = 20_000..26_000;

/// The even ports that other programs leave free, for both UDP and TCP.
///
/// Force this before any test starts a process. A child shares all sockets until it calls `exec`,
/// so it could hold a port that was just probed.
pub static FREE: LazyLock<Vec<u16>> = LazyLock::new(|| {
    let is_free = |port: &u16| {
        // Leave a port alone that another test process has claimed, and may be about to bind.
        let claim = UdpSocket::bind((Ipv4Addr::LOCALHOST, port + 1));
        let addr = (Ipv4Addr::LOCALHOST, *port);
        claim.is_ok() && UdpSocket::bind(addr).is_ok() && TcpListener::bind(addr).is_ok()
    };
    PORTS.step_by(2).filter(is_free).collect()
});

thread_local! {
    /// Sockets on the odd ports, each of which keeps other test processes from the port below it.
    /// Each test has its own thread, so they are closed when it ends.
    static CLAIMS: RefCell<Vec<UdpSocket>> = const { RefCell::new(Vec::new()) };
}

/// Replaces port 0 of `127.0.0.1` with a port that is reserved for this test. Returns any other
/// address unchanged.
pub fn reserve(addr: SocketAddr) -> SocketAddr {
    static TRIED: AtomicUsize = AtomicUsize::new(0);

    if addr != (Ipv4Addr::LOCALHOST, 0).into() {
        return addr;
    }
    // Processes that start one after another begin far apart.
    let start = process::id() as usize % FREE.len() * 997;
    for _ in 0..FREE.len() {
        let port = FREE[(start + TRIED.fetch_add(1, Ordering::Relaxed)) % FREE.len()];
        if let Ok(claim) = UdpSocket::bind((addr.ip(), port + 1)) {
            CLAIMS.with_borrow_mut(|claims| claims.push(claim));
            return SocketAddr::new(addr.ip(), port);
        }
    }
    panic!("all ports in {PORTS:?} are taken");
}
