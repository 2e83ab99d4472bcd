//! Backpressure from a full UDP send buffer after an ICMP error.

use std::future::poll_fn;
use std::net::{SocketAddr, UdpSocket};
use std::task::Poll;
use std::time::{Duration, Instant};

use foca_runtime_tokio::bind;
use foca_runtime_tokio::io::Io as _;
use tokio::time::{sleep, timeout};

use crate::support::harness::TIMEOUT;
use crate::support::namespace::{is_isolated, run};

/// No host has this address, so datagrams stay queued in the kernel until ARP times out.
const ABSENT: ([u8; 4], u16) = ([10, 9, 0, 2], 8000);

#[test]
fn full_socket_does_not_spin_after_an_icmp_error() {
    if !is_isolated() {
        return;
    }
    run("ip link add name one type veth peer name two && ip link set one up && ip link set two up");
    run("ip address add 10.9.0.1/24 dev one");
    run("echo 100000000 > /proc/sys/net/ipv4/neigh/one/unres_qlen_bytes");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        let mut io = bind(SocketAddr::from(([0, 0, 0, 0], 0))).expect("a free port");
        let closed = UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr());
        let closed = closed.expect("a free port");
        let sent = poll_fn(|cx| io.poll_send(cx, b"refused", closed)).await;
        assert!(sent.is_ok(), "{sent:?}");
        let refused = poll_fn(|cx| io.poll_refused(cx, &mut [0; 64]));
        assert_eq!(timeout(TIMEOUT, refused).await, Ok((7, closed)));
        // Let the reactor process the error event.
        sleep(Duration::from_millis(10)).await;

        let start = Instant::now();
        let mut polls = 0;
        let full = poll_fn(|cx| {
            polls += 1;
            while let Poll::Ready(sent) = io.poll_send(cx, &[0; 1_000], ABSENT.into()) {
                assert!(sent.is_ok(), "{sent:?}");
                assert!(start.elapsed() < TIMEOUT, "the socket never fills");
            }
            Poll::<()>::Pending
        });
        let rest = Duration::from_millis(800);
        assert!(timeout(rest, full).await.is_err());
        assert!(
            start.elapsed() < 3 * rest,
            "it kept its thread for {:?}",
            start.elapsed()
        );
        assert!(polls <= 10, "{polls} polls");
        // Once ARP times out, the buffer drains. The kernel reports an error per lost datagram,
        // which can be more than a single send skips.
        let sent = async {
            while poll_fn(|cx| io.poll_send(cx, b"more", closed))
                .await
                .is_err()
            {}
        };
        assert_eq!(timeout(TIMEOUT, sent).await, Ok(()));
    });
}
