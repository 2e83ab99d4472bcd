//! A load generator that acts as thousands of members towards one real member, on one socket.

mod cluster;
mod datagram;

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

use nix::libc::{in_addr, in_pktinfo};
use nix::sys::socket::{self, ControlMessage, ControlMessageOwned, MsgFlags, SockaddrIn, sockopt};

use crate::stack::PORT;
use cluster::Cluster;

/// The longest wait for a datagram, and so the resolution of all timers.
const TICK: Duration = Duration::from_millis(4);

/// The requested size of the socket's receive buffer, which is large because all simulated members
/// share it.
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;

/// Acts as `members` members at consecutive loopback addresses, and sends only to `peer`.
///
/// Prints `ready` once the peer can join. Each line on stdin sets the number of members that
/// restart per second. A member leaves gracefully and returns after `downtime`; if that is zero, it
/// returns at once without leaving. The function returns when stdin closes.
///
/// # Errors
///
/// Fails if the socket does.
pub fn generate_load(members: usize, peer: SocketAddrV4, downtime: Duration) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT))?;
    socket::setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
    socket::setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BUFFER_BYTES)?;
    socket.set_read_timeout(Some(TICK))?;
    let mut cluster = Cluster::new(members, peer.into(), downtime);
    let rates = read_rates();
    println!("ready");

    let origin = cluster.now();
    let started = Instant::now();
    let mut buffer = vec![0; usize::from(u16::MAX)];
    loop {
        let received = receive(&socket, &mut buffer)?;
        cluster.advance(origin + started.elapsed());
        if let Some((to, len)) = received {
            cluster.handle_datagram(to, &buffer[..len]);
        }
        match rates.try_recv() {
            Ok(rate) => cluster.set_restart_rate(rate),
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return Ok(()),
        }
        while let Some((from, datagram)) = cluster.poll_transmit() {
            send(&socket, from, peer, &datagram)?;
        }
    }
}

fn read_rates() -> Receiver<u32> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let lines = io::stdin().lines().map_while(Result::ok);
        let mut rates = lines.map_while(|line| line.parse().ok());
        rates.try_for_each(|rate| sender.send(rate))
    });
    receiver
}

/// Returns the destination address and the length of the next datagram, or `None` after a timeout.
fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<Option<(Ipv4Addr, usize)>> {
    let mut control = nix::cmsg_space!(in_pktinfo);
    let mut buffers = [IoSliceMut::new(buffer)];
    let fd = socket.as_raw_fd();
    let flags = MsgFlags::empty();
    let message = match socket::recvmsg::<()>(fd, &mut buffers, Some(&mut control), flags) {
        Err(nix::Error::EAGAIN | nix::Error::EINTR) => return Ok(None),
        result => result?,
    };
    let Some(ControlMessageOwned::Ipv4PacketInfo(info)) = message.cmsgs()?.next() else {
        return Ok(None);
    };
    let to = Ipv4Addr::from(info.ipi_addr.s_addr.to_ne_bytes());
    Ok(Some((to, message.bytes)))
}

fn send(socket: &UdpSocket, from: SocketAddr, to: SocketAddrV4, datagram: &[u8]) -> io::Result<()> {
    let SocketAddr::V4(from) = from else {
        return Err(io::ErrorKind::Unsupported.into());
    };
    let info = in_pktinfo {
        ipi_ifindex: 0,
        ipi_spec_dst: in_addr {
            s_addr: u32::from_ne_bytes(from.ip().octets()),
        },
        ipi_addr: in_addr { s_addr: 0 },
    };
    socket::sendmsg(
        socket.as_raw_fd(),
        &[IoSlice::new(datagram)],
        &[ControlMessage::Ipv4PacketInfo(&info)],
        MsgFlags::empty(),
        Some(&SockaddrIn::from(to)),
    )?;
    Ok(())
}
