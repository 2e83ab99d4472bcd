//! The conformance scenario for ICMP port unreachable errors.

use std::future::poll_fn;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::io::adapter::Io;
use crate::testing::executor::{PATIENCE, with_timeout};
use crate::testing::shell::Shell;

/// Number of datagrams sent to each port.
const DATAGRAMS: u8 = 50;

/// How long a task is observed for spurious wakeups after it has drained all errors.
const REST: Duration = Duration::from_millis(300);

/// Maximum polls of an idle task: one for its timer, and some for events that arrived while it was
/// reading.
const POLLS_MAX: usize = 10;

/// Checks that datagrams to a closed port produce ICMP errors, without losing datagrams to other
/// ports or causing a busy loop. IPv6 is checked too if the host has it.
///
/// It is not part of [`conformance!`](crate::conformance), because [`Io::poll_refused`] is
/// optional.
pub fn refused_datagrams_are_reported(shell: &impl Shell) {
    let has_ipv6 = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
    let ipv6 = has_ipv6.then_some(IpAddr::from(Ipv6Addr::LOCALHOST));
    for ip in [Ipv4Addr::LOCALHOST.into()].into_iter().chain(ipv6) {
        // A connected socket refuses other senders like a closed port, and keeps the port taken.
        let refusing = socket(ip);
        let closed = refusing.local_addr().expect("a bound socket");
        refusing.connect(closed).expect("its own address");
        let open = socket(ip);
        shell.block_on(async {
            let mut io = shell.bind(SocketAddr::new(ip, 0)).expect("a free port");
            let sending = poll_fn(|cx| send_all(&mut io, cx, closed, &open));
            with_timeout(shell, sending, "the datagrams leave").await;

            for number in 0..DATAGRAMS {
                let mut received = [0; 2];
                let outcome = open.recv(&mut received).expect("no datagram is lost");
                assert_eq!((outcome, received[0]), (1, number));
            }

            for number in 0..DATAGRAMS {
                let mut quoted = [0; 64];
                let report = poll_fn(|cx| {
                    // The driver also polls both.
                    assert!(io.poll_recv(cx, &mut [0; 64]).is_pending());
                    io.poll_refused(cx, &mut quoted)
                });
                let report = with_timeout(shell, report, "a report").await;
                assert_eq!((report, quoted[0]), ((1, closed), number));
            }

            // Overflow the socket's error queue.
            for _ in 0..100 * u16::from(DATAGRAMS) {
                let sent = poll_fn(|cx| io.poll_send(cx, b"again", closed));
                let sent = with_timeout(shell, sent, "a datagram leaves").await;
                assert!(sent.is_ok(), "{sent:?}");
            }
            poll_fn(|cx| {
                while io.poll_refused(cx, &mut [0; 64]).is_ready() {}
                Poll::Ready(())
            })
            .await;

            let polls = polls_at_rest(shell, &mut io).await;
            assert!(polls <= POLLS_MAX, "{polls} polls in {REST:?}");
        });
    }
}

fn socket(ip: IpAddr) -> UdpSocket {
    let socket = UdpSocket::bind(SocketAddr::new(ip, 0)).expect("a free port");
    socket
        .set_read_timeout(Some(PATIENCE))
        .expect("a non-zero timeout");
    socket
}

/// Sends alternately to the closed and the open port.
fn send_all(
    io: &mut impl Io,
    cx: &mut Context<'_>,
    closed: SocketAddr,
    open: &UdpSocket,
) -> Poll<()> {
    let open = open.local_addr().expect("a bound socket");
    for number in 0..DATAGRAMS {
        for to in [closed, open] {
            let outcome = io.poll_send(cx, &[number], to);
            assert!(matches!(outcome, Poll::Ready(Ok(()))), "{outcome:?}");
        }
    }
    Poll::Ready(())
}

async fn polls_at_rest(shell: &impl Shell, io: &mut impl Io) -> usize {
    let mut polls = 0;
    let mut sleep = pin!(shell.sleep(REST));
    poll_fn(|cx| {
        polls += 1;
        assert!(io.poll_recv(cx, &mut [0; 64]).is_pending());
        assert!(io.poll_refused(cx, &mut [0; 64]).is_pending());
        sleep.as_mut().poll(cx)
    })
    .await;
    polls
}
