//! A UDP socket on top of smoltcp.

use alloc::vec;
use core::net::SocketAddr;
use core::time::Duration;

use foca_core::Instant;
use smoltcp::iface::{Config, Interface, PollIngressSingleResult, SocketHandle, SocketSet};
use smoltcp::socket::udp::{PacketBuffer, PacketMetadata, SendError, Socket};

use crate::board::{self, Nic};

/// Maximum datagram size of members that use the default configuration.
pub const DATAGRAM_BYTES_MAX: usize = 1_232;

/// How long a datagram waits for an ARP reply, which never comes if the host is down.
const ARP_TIMEOUT: Duration = Duration::from_millis(20);

/// A UDP socket that buffers one datagram in each direction. Further incoming datagrams wait in the
/// network controller, and outgoing ones in `Foca`.
pub struct Udp {
    nic: Nic,
    interface: Interface,
    sockets: SocketSet<'static>,
    socket: SocketHandle,
    port: u16,
    /// When the last outbound datagram was queued.
    sent: Instant,
}

impl Udp {
    pub fn bind(mut nic: Nic, port: u16, now: Instant) -> Self {
        let config = Config::new(nic.address().into());
        let mut interface = Interface::new(config, &mut nic, to_smoltcp(now));
        interface.update_ip_addrs(|addrs| {
            addrs.push(board::NETWORK.into()).expect("room for one");
        });
        let mut sockets = SocketSet::new(vec![]);
        Self {
            nic,
            interface,
            socket: sockets.add(open(port)),
            sockets,
            port,
            sent: now,
        }
    }

    /// Returns the next received datagram.
    pub fn receive(&mut self, now: Instant) -> Option<&[u8]> {
        while !self.socket().can_recv() {
            let frame = self.interface.poll_ingress_single(
                to_smoltcp(now),
                &mut self.nic,
                &mut self.sockets,
            );
            if matches!(frame, PollIngressSingleResult::None) {
                return None;
            }
        }
        let (datagram, _) = self.socket().recv().ok()?;
        Some(datagram)
    }

    /// Flushes the socket and returns whether it can accept a datagram. Drops a queued datagram
    /// after [`ARP_TIMEOUT`].
    pub fn can_send(&mut self, now: Instant) -> bool {
        self.interface
            .poll_egress(to_smoltcp(now), &mut self.nic, &mut self.sockets);
        if !self.socket().can_send() && now.duration_since(self.sent) >= ARP_TIMEOUT {
            // Recreate the socket, or smoltcp would keep the datagram forever and block all others.
            self.sockets.remove(self.socket);
            self.socket = self.sockets.add(open(self.port));
        }
        self.socket().can_send()
    }

    pub fn send(&mut self, now: Instant, datagram: &[u8], to: SocketAddr) -> Result<(), SendError> {
        let to = board::route(to).ok_or(SendError::Unaddressable)?;
        self.sent = now;
        self.socket().send_slice(datagram, to)
    }

    fn socket(&mut self) -> &mut Socket<'static> {
        self.sockets.get_mut(self.socket)
    }
}

fn open(port: u16) -> Socket<'static> {
    let buffer = || PacketBuffer::new(vec![PacketMetadata::EMPTY], vec![0; DATAGRAM_BYTES_MAX]);
    let mut socket = Socket::new(buffer(), buffer());
    socket.bind(port).expect("a port other than 0");
    socket
}

fn to_smoltcp(now: Instant) -> smoltcp::time::Instant {
    smoltcp::time::Instant::from_micros(now.as_micros() as i64)
}
