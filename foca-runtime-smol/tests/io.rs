//! Tests of `SmolIo` and `join`.

use std::future::poll_fn;
use std::net::{SocketAddr, UdpSocket};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime_smol::io::{Instant, Io as _, TimeSource as _};
use foca_runtime_smol::tcp::{self, Limits, Tcp};
use foca_runtime_smol::{Addresses, SmolNetwork, SmolTime, bind, join};

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    let deadline = async {
        smol::Timer::after(Duration::from_secs(120)).await;
        panic!("timed out");
    };
    // Poll the deadline first, or its wakeup would mask a lost wakeup in `future`.
    smol::block_on(smol::future::or(deadline, future))
}

#[test]
fn datagram_is_read_before_the_reactor_runs() {
    let mut io = bind(loopback()).expect("a free port");
    let addr = io.local_addr().expect("a bound socket");
    let mut context = Context::from_waker(Waker::noop());
    let mut buf = [0; 64];
    assert!(io.poll_recv(&mut context, &mut buf).is_pending());
    let peer = UdpSocket::bind(loopback()).expect("a free port");
    peer.send_to(b"ack", addr).expect("send failed");
    let received = io.poll_recv(&mut context, &mut buf);
    assert!(matches!(received, Poll::Ready(Ok((3, _)))), "{received:?}");
}

#[test]
fn datagram_wakes_the_waiting_task() {
    let mut io = bind(loopback()).expect("a free port");
    let addr = io.local_addr().expect("a bound socket");
    let peer = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(50));
        let peer = UdpSocket::bind(loopback()).expect("a free port");
        peer.send_to(b"ack", addr).expect("send failed");
    });
    let mut buf = [0; 64];
    let received = with_timeout(poll_fn(|cx| io.poll_recv(cx, &mut buf)));
    assert_eq!(received.map(|(len, _)| len).ok(), Some(3));
    peer.join().expect("no panic");
}

#[test]
fn deadlines_of_any_size_are_accepted() {
    let mut io = bind(loopback()).expect("a free port");
    let mut context = Context::from_waker(Waker::noop());
    assert!(io.poll_sleep(&mut context, Instant::MAX).is_pending());
    for _ in 0..3 {
        let soon = io.now() + Duration::from_millis(20);
        with_timeout(poll_fn(|cx| io.poll_sleep(cx, soon)));
        assert!(io.now() >= soon);
    }
    assert!(io.poll_sleep(&mut context, Instant::MAX).is_pending());
    with_timeout(poll_fn(|cx| io.poll_sleep(cx, Instant::ZERO)));
}

#[test]
fn join_starts_a_member_in_one_call() {
    with_timeout(async {
        let member = async |seeds: &[String]| {
            let addrs = Addresses::new().bind("127.0.0.1:0")?.seeds(seeds)?;
            join(addrs, |config| config.cluster("join")).await
        };
        let (first, _) = member(&[]).await.expect("a free port");
        let seed = first.identity().socket_addr().to_string();
        let (second, _) = member(&[seed]).await.expect("a free port");
        second.wait_for_members(2).await.expect("a running node");
        first.stop();
        second.stop();
    });
}

#[test]
fn debug_shows_the_bound_address() {
    let udp = bind(loopback()).expect("a free port");
    let listener = tcp::listen(loopback()).expect("a free port");
    let tcp_addr = listener.local_addr().expect("a bound socket");
    let tcp = Tcp::new(
        SmolNetwork::new(listener).expect("a reactor"),
        Limits::default(),
    );
    for (text, addr) in [
        (
            format!("{udp:?}"),
            udp.local_addr().expect("a bound socket"),
        ),
        (format!("{tcp:?}"), tcp_addr),
    ] {
        assert!(text.contains(&addr.to_string()), "{text}");
    }
}

#[test]
fn default_clock_starts_at_its_creation() {
    let before = std::time::Instant::now();
    let now = SmolTime::default().now();
    assert!(now <= Instant::ZERO + before.elapsed());
}
