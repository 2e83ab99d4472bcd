//! The TCP transport on in-memory streams, in virtual time.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use foca_runtime::io::{Instant, Transport as _};
use foca_runtime::metrics::PrometheusWriter;
use foca_runtime::protocol::{Reject, RoundTrip};
use foca_runtime::tcp::{Limits, Network as _, Stream as _, Tcp};
use foca_runtime_support::streams::{MemoryNetwork, MemoryStream, Streams};

use crate::support::log::Log;

const MS: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_millis(500);

// The limits of the transport.
const REDIAL_DELAY: Duration = Duration::from_millis(100);
const RECONNECTS_MAX: usize = 3;
const STALL_TIME: Duration = Duration::from_millis(500);
const SEND_TIMEOUT: Duration = Duration::from_secs(3);
const UNPROVEN_AGE_MIN: u32 = 4;
const OUTBOUND_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const INBOUND_IDLE_TIMEOUT: Duration = Duration::from_secs(75);
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);
const REJECTS_MAX: usize = 16;
const ACCEPTS_PER_POLL_MAX: usize = 256;
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const SWEEP_INTERVAL: Duration = Duration::from_millis(25);
const IDLE_SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// A frame whose datagram the node accepts. It rejects those that start with `!`.
const VALID: &[u8] = b"\0\x02ok";
const INVALID: &[u8] = b"\0\x01!";

fn addr(n: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], n))
}

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

/// One transport, driven as the driver would.
struct Host {
    streams: Streams,
    tcp: Tcp<MemoryNetwork>,
    now: Instant,
    received: Vec<Vec<u8>>,
    refused: Vec<(Vec<u8>, SocketAddr)>,
}

impl Host {
    /// Creates host 0 with room for 4 outbound, 8 inbound and 4 unverified connections.
    fn new() -> Self {
        Self::at(&Streams::default(), 0, Limits::for_open_files(30))
    }

    fn at(streams: &Streams, n: u16, limits: Limits) -> Self {
        Self {
            streams: streams.clone(),
            tcp: Tcp::new(streams.listen(addr(n)), limits),
            now: Instant::ZERO,
            received: Vec::new(),
            refused: Vec::new(),
        }
    }

    fn peer(&self, n: u16) -> Self {
        Self::at(&self.streams, n, Limits::for_open_files(30))
    }

    fn try_send(&mut self, datagram: &[u8], to: u16) -> Result<(), ErrorKind> {
        match self.tcp.poll_send(&mut cx(), self.now, datagram, addr(to)) {
            Poll::Ready(sent) => sent.map_err(|error| error.kind()),
            Poll::Pending => panic!("one peer blocks all others"),
        }
    }

    fn send(&mut self, datagram: &[u8], to: u16) {
        assert_eq!(self.try_send(datagram, to), Ok(()));
    }

    /// Sends a request whose response is due after [`TIMEOUT`].
    fn request(&mut self, to: u16) {
        self.send(b"ping", to);
        let step = RoundTrip::Started { timeout: TIMEOUT };
        self.tcp.handle_round_trip(self.now, addr(to), step);
    }

    fn handle_response(&mut self, from: u16) {
        self.tcp
            .handle_round_trip(self.now, addr(from), RoundTrip::Completed);
    }

    /// Sends a datagram to each peer, and returns how many of them had to be dialled.
    fn count_dials(&mut self, peers: &[u16]) -> usize {
        let before = self.metric("opened_total", "dial");
        peers.iter().for_each(|to| self.send(b"gossip", *to));
        self.poll();
        self.metric("opened_total", "dial") - before
    }

    fn poll(&mut self) {
        self.streams.deliver();
        let mut buf = vec![0; 65_536];
        while let Poll::Ready(received) = self.tcp.poll_recv(&mut cx(), self.now, &mut buf) {
            let datagram = buf[..received.expect("never an error").0].to_vec();
            let verdict = if datagram.starts_with(b"!") {
                Err(Reject::Undecodable)
            } else {
                Ok(())
            };
            self.tcp.handle_verdict(self.now, verdict);
            self.received.push(datagram);
        }
        while let Poll::Ready((len, to)) = self.tcp.poll_refused(&mut cx(), self.now, &mut buf) {
            self.refused.push((buf[..len].to_vec(), to));
        }
    }

    fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        self.poll();
        while let Some(deadline) = self.tcp.deadline().filter(|at| *at <= end) {
            self.now = deadline;
            self.tcp.handle_deadline(&mut cx(), deadline);
            assert!(self.tcp.deadline().is_none_or(|next| next > deadline));
            self.poll();
        }
        self.now = end;
    }

    /// Connects to host 0 and writes `bytes`.
    fn connect(&self, bytes: &[u8]) -> MemoryStream {
        let mut stream = self
            .streams
            .listen(addr(9_999))
            .dial(addr(0))
            .expect("a dial");
        self.streams.deliver();
        write(&mut stream, bytes);
        stream
    }

    /// Returns the sample of the metric `foca_transport_tcp_{family}` with the label `value`.
    fn metric(&self, family: &str, value: &str) -> usize {
        let mut writer = PrometheusWriter::new();
        self.tcp.metrics().expect("metrics")(&mut writer);
        let prefix = format!("foca_transport_tcp_{family}{{");
        let text = writer.finish();
        let mut lines = text.lines().filter(|line| line.starts_with(&prefix));
        let sample = lines.find_map(|line| line.split_once(&format!("\"{value}\"}} ")));
        sample.expect(value).1.parse().expect("a number")
    }
}

fn write(stream: &mut MemoryStream, bytes: &[u8]) {
    assert!(matches!(
        stream.poll_write(&mut cx(), bytes),
        Poll::Ready(Ok(_))
    ));
}

#[test]
fn datagrams_keep_their_boundaries_across_partial_writes() {
    let mut a = Host::new();
    let mut b = a.peer(1);
    a.streams.host(addr(1), |host| host.window = Some(999));
    let datagrams = [vec![1; 998], vec![], vec![2; 65_535], vec![3]];
    for datagram in &datagrams {
        a.send(datagram, 1);
    }
    assert_eq!(
        a.try_send(&vec![0; 65_536], 1),
        Err(ErrorKind::InvalidInput)
    );
    assert!(!a.tcp.is_flushed());
    for _ in 0..70 {
        a.poll();
        b.poll();
    }
    assert!(a.tcp.is_flushed() && b.received == datagrams);

    // The response takes a connection of its own.
    b.send(b"ack", 0);
    b.poll();
    a.poll();
    assert_eq!(a.received, [b"ack"]);
    assert_eq!(
        [&a, &b].map(|host| host.metric("opened_total", "dial")),
        [1, 1]
    );
}

#[test]
fn accepted_connection_carries_one_datagram_and_only_to_its_own_source() {
    let mut a = Host::new();
    let mut client = a.streams.listen(addr(1));
    let mut stream = client.dial(addr(0)).expect("a dial");
    a.streams.deliver();
    write(&mut stream, VALID);
    a.poll();
    assert_eq!(stream.take_response(), b"");

    // The handshake did not prove this port, although it is on the same host.
    a.send(b"challenge", 1);
    a.poll();
    assert_eq!(stream.take_response(), b"");
    assert_eq!(a.metric("opened_total", "dial"), 1);

    a.send(b"hi", client.source().port());
    a.poll();
    assert_eq!(stream.take_response(), b"\0\x02hi");
    assert!(stream.is_closed());
    assert_eq!(a.metric("opened_total", "dial"), 1);
    assert_eq!(a.metric("closed_total", "responded"), 1);

    // A client that joined with that address would fail its first probe.
    a.send(b"ping", client.source().port());
    a.poll();
    assert_eq!(a.refused, [(b"ping".to_vec(), client.source())]);
}

#[test]
fn source_of_a_silent_or_busy_connection_is_dialled() {
    for frames in [0, 2] {
        let mut a = Host::new();
        let mut client = a.streams.listen(addr(1));
        let mut stream = client.dial(addr(0)).expect("a dial");
        a.streams.deliver();
        write(&mut stream, &VALID.repeat(frames));
        a.poll();
        assert_eq!(stream.take_response(), b"");

        a.send(b"announce", client.source().port());
        a.poll();
        assert_eq!(a.refused, [(b"announce".to_vec(), client.source())]);
        assert_eq!(stream.take_response(), b"");
        assert!(!stream.is_closed());
    }
}

#[test]
fn frames_left_unread_by_a_response_are_counted() {
    let mut a = Host::new();
    let mut client = a.streams.listen(addr(1));
    let mut stream = client.dial(addr(0)).expect("a dial");
    a.streams.deliver();
    write(&mut stream, VALID);
    a.poll();
    assert_eq!(stream.take_response(), b"");
    write(&mut stream, &VALID.repeat(2));
    a.send(b"hi", client.source().port());
    a.poll();
    assert_eq!(stream.take_response(), b"\0\x02hi");
    assert_eq!(a.metric("dropped_total", "evicted"), 2);
    assert_eq!(a.metric("dropped_total", "no_connection"), 0);
}

#[test]
fn response_lost_with_its_connection_is_counted() {
    let mut a = Host::new();
    let mut client = a.streams.listen(addr(1));
    let mut stream = client.dial(addr(0)).expect("a dial");
    a.streams.deliver();
    write(&mut stream, INVALID);
    a.poll();
    a.send(b"challenge", client.source().port());
    a.tcp.handle_deadline(&mut cx(), a.now + VERIFY_TIMEOUT);
    assert!(stream.is_closed());
    assert_eq!(a.metric("opened_total", "dial"), 0);
    assert_eq!(a.metric("dropped_total", "no_connection"), 1);
}

#[test]
fn restarted_peer_is_redialled_and_killed_peer_is_reported() {
    let mut a = Host::new();
    for datagram in [b"one", b"two"] {
        let mut b = a.peer(1);
        a.send(datagram, 1);
        a.poll();
        b.poll();
        assert_eq!(b.received, [datagram]);
    }
    a.send(b"gossip", 1);
    a.send(b"ping", 1);
    a.poll();
    let refused = [(b"gossip".to_vec(), addr(1)), (b"ping".to_vec(), addr(1))];
    assert_eq!(a.refused, refused);
    assert_eq!(a.metric("errors_total", "refused"), 1);
    assert_eq!(a.metric("connections", "outbound"), 0);
}

#[test]
fn unanswered_request_replaces_its_connection_and_the_unproven_ones() {
    let mut a = Host::new();
    let _peers = [1, 2, 3].map(|n| a.peer(n));
    assert_eq!(a.count_dials(&[1, 2, 3]), 3);
    a.run(10 * TIMEOUT);
    a.request(1);
    a.request(2);
    a.handle_response(2);
    a.run(TIMEOUT - MS);
    assert_eq!(a.count_dials(&[1, 2, 3]), 0);
    a.run(MS);
    assert_eq!([1, 2, 3].map(|n| a.count_dials(&[n])), [1, 0, 1]);
    assert_eq!(a.metric("closed_total", "unresponsive"), 1);
    assert_eq!(a.metric("closed_total", "unproven"), 1);
    a.run(10 * TIMEOUT);
    assert_eq!(a.count_dials(&[1, 2, 3]), 0);
}

#[test]
fn late_response_keeps_all_connections() {
    let mut a = Host::new();
    let _peers = [1, 2, 3].map(|n| a.peer(n));
    assert_eq!(a.count_dials(&[1, 2]), 2);
    a.run(10 * TIMEOUT);
    a.request(1);
    a.run(TIMEOUT);
    assert_eq!(a.count_dials(&[3]), 1);
    a.handle_response(1);
    assert_eq!(a.count_dials(&[1, 2]), 0);
}

#[test]
fn unanswered_request_on_a_new_connection_spares_the_others() {
    let mut a = Host::new();
    let _peers = [1, 2].map(|n| a.peer(n));
    assert_eq!(a.count_dials(&[2]), 1);
    for _ in 0..10 {
        a.request(1);
        a.run(TIMEOUT);
        assert_eq!(a.count_dials(&[2]), 0);
    }
    assert_eq!(a.metric("closed_total", "unresponsive"), 9);
}

#[test]
fn replacement_of_unproven_connections_is_rate_limited() {
    let mut a = Host::new();
    let _peers = [1, 2].map(|n| a.peer(n));
    for _ in 0..=3 * UNPROVEN_AGE_MIN {
        a.count_dials(&[1, 2]);
        a.run(MS);
        a.request(1);
        a.run(TIMEOUT);
    }
    assert_eq!(a.metric("closed_total", "unproven"), 3);
}

#[test]
fn listener_that_closes_every_connection_causes_no_loop() {
    let mut a = Host::new();
    let mut listener = a.streams.listen(addr(1));
    a.send(b"ping", 1);
    for _ in 0..10 {
        a.streams.deliver();
        drop(listener.poll_accept(&mut cx()));
        a.poll();
    }
    assert_eq!(a.metric("opened_total", "dial"), 1 + RECONNECTS_MAX);
    assert_eq!(a.metric("closed_total", "reconnects_max"), 1);
    assert_eq!(a.metric("dropped_total", "no_connection"), 1);
}

#[test]
fn lost_dials_are_repeated_early_and_then_given_up() {
    let mut a = Host::new();
    let mut b = a.peer(1);
    a.streams.host(addr(1), |host| host.dials_lost = 2);
    a.send(b"ping", 1);
    a.run(3 * REDIAL_DELAY);
    b.poll();
    assert_eq!(b.received, [b"ping"]);
    assert_eq!(a.streams.host(addr(0), |host| host.files), 1);

    let _unreachable = a.peer(2);
    a.streams.host(addr(2), |host| host.dials_lost = usize::MAX);
    a.send(b"ping", 2);
    a.run(STALL_TIME);
    assert!(a.tcp.is_flushed(), "a stalled peer holds up no leave");
    a.run(SEND_TIMEOUT - STALL_TIME);
    assert_eq!(a.metric("opened_total", "redial"), 2 + 4);
    assert_eq!(a.metric("closed_total", "send_timeout"), 1);
    assert!(a.refused.is_empty());
}

#[test]
fn late_dial_failures_are_counted_and_logged_once_a_minute() {
    let log = Log::begin();
    let mut a = Host::new();
    let _peers = [1, 2].map(|n| a.peer(n));
    for (n, kind) in [
        (1, ErrorKind::PermissionDenied),
        (2, ErrorKind::AddrNotAvailable),
    ] {
        a.streams.host(addr(n), |host| host.dial_error = Some(kind));
    }
    // Nothing listens at 3. That is a crashed process, which the node reports itself.
    for to in [3, 1, 1, 2] {
        a.send(b"ping", to);
        a.run(Duration::from_secs(31));
    }
    let text = log.text();
    let warnings: Vec<_> = text.lines().filter(|line| line.contains("WARN")).collect();
    assert_eq!(warnings.len(), 2, "{text}");
    assert!(warnings[0].ends_with("dials=1 to=10.0.0.1:1 error=permission denied"));
    assert!(warnings[1].ends_with("dials=2 to=10.0.0.1:2 error=address not available"));
    assert_eq!(a.metric("errors_total", "dial"), 3);
    assert_eq!(a.metric("dropped_total", "no_connection"), 3);
}

#[test]
fn dials_to_a_dead_host_are_counted_without_a_warning() {
    let log = Log::begin();
    let mut a = Host::new();
    let _peer = a.peer(1);
    a.streams.host(addr(1), |host| host.dials_lost = usize::MAX);
    a.send(b"announce", 1);
    a.run(SEND_TIMEOUT);
    for kind in [
        ErrorKind::HostUnreachable,
        ErrorKind::NetworkUnreachable,
        ErrorKind::TimedOut,
    ] {
        a.streams.host(addr(1), |host| host.dial_error = Some(kind));
        a.send(b"announce", 1);
        a.poll();
        // The next send may be the first to see the failure, and the driver logs send errors.
        a.send(b"announce", 1);
        a.streams.deliver();
        a.send(b"announce", 1);
    }
    assert!(!log.text().contains("WARN"), "{}", log.text());
    assert_eq!(a.metric("errors_total", "dial_timeout"), 1);
    assert_eq!(a.metric("errors_total", "dial"), 6);
    assert_eq!(a.metric("dropped_total", "no_connection"), 10);
}

#[test]
fn peer_that_does_not_read_blocks_only_itself() {
    let mut a = Host::new();
    let _stuck = a.peer(1);
    let mut b = a.peer(2);
    a.streams.host(addr(1), |host| host.window = Some(1));
    for _ in 0..32 {
        a.send(b"ping", 1);
    }
    assert_eq!(a.try_send(b"ping", 1), Err(ErrorKind::WouldBlock));
    a.send(b"ping", 2);
    a.run(SEND_TIMEOUT);
    b.poll();
    assert_eq!(b.received, [b"ping"]);
    assert_eq!(a.metric("dropped_total", "queue_max"), 1);
    assert_eq!(a.metric("dropped_total", "no_connection"), 32);
}

#[test]
fn burst_to_more_peers_than_connections_loses_nothing() {
    let mut a = Host::new();
    let mut peers: Vec<Host> = (1..=40).map(|n| a.peer(n)).collect();
    for datagram in [b"one", b"two"] {
        (1..=40).for_each(|n| a.send(datagram, n));
    }
    for _ in 0..10 {
        assert!(!a.tcp.is_flushed());
        a.poll();
        assert_eq!(a.streams.host(addr(0), |host| host.files), 4);
    }
    for peer in &mut peers {
        peer.poll();
        assert_eq!(peer.received, [b"one", b"two"]);
    }
    assert_eq!(a.metric("closed_total", "outbound_max"), 36);
}

#[test]
fn burst_to_unreachable_peers_delays_a_probe_only_briefly() {
    let mut limits = Limits::for_open_files(30);
    limits.waiting_max = 30;
    let mut a = Host::at(&Streams::default(), 0, limits);
    let mut peers: Vec<Host> = (1..=41).map(|n| a.peer(n)).collect();
    for n in 1..=40 {
        a.streams.host(addr(n), |host| host.dials_lost = usize::MAX);
        a.send(b"query", n);
    }
    a.send(b"ping", 41);
    a.run(STALL_TIME);
    peers[40].poll();
    assert_eq!(peers[40].received, [b"ping"]);
    a.run(2 * SEND_TIMEOUT);
    assert_eq!(a.metric("dropped_total", "waiting_max"), 7);
    assert_eq!(a.metric("dropped_total", "no_connection"), 33);
}

#[test]
fn idle_connections_are_closed_by_the_sender_first() {
    let mut a = Host::new();
    let _b = a.peer(1);
    let vanished = a.connect(VALID);
    a.send(b"ping", 1);
    a.run(OUTBOUND_IDLE_TIMEOUT - MS);
    assert_eq!(a.metric("connections", "outbound"), 1);
    a.run(MS);
    assert_eq!(a.metric("connections", "outbound"), 0);
    assert!(!vanished.is_closed());
    a.run(INBOUND_IDLE_TIMEOUT - OUTBOUND_IDLE_TIMEOUT);
    assert!(vanished.is_closed() && a.tcp.deadline().is_none());
}

#[test]
fn connections_without_a_valid_datagram_are_closed() {
    let mut a = Host::new();
    let garbage = a.connect(&INVALID.repeat(100));
    let restarted = a.connect(&[INVALID, VALID].concat());
    let idle = a.connect(b"");
    let mut slow = a.connect(b"\xff\xff");
    a.poll();
    assert!(garbage.is_closed());
    assert_eq!(a.received.len(), REJECTS_MAX + 2);
    for _ in 0..10 {
        write(&mut slow, b"x");
        a.run(VERIFY_TIMEOUT / 10);
    }
    assert!(slow.is_closed() && idle.is_closed() && !restarted.is_closed());
    assert_eq!(a.metric("closed_total", "verify_timeout"), 2);
    assert_eq!(a.metric("closed_total", "rejects_max"), 1);
}

#[test]
fn flood_of_connections_displaces_no_member_and_stops_no_newcomer() {
    for files_max in [None, Some(8)] {
        let mut a = Host::new();
        let mut b = a.peer(1);
        a.streams.host(addr(0), |host| host.files_max = files_max);
        let members: Vec<_> = (0..5).map(|_| a.connect(VALID)).collect();
        a.poll();
        let bytes = |n: usize| [b"", INVALID, b"\xff"][n % 3];
        let mut flood: Vec<_> = (0..1_500).map(|n| a.connect(bytes(n))).collect();
        let newcomer = a.connect(b"\0\x05hello");
        flood.extend((0..1_500).map(|n| a.connect(bytes(n))));
        for _ in 0..30 {
            a.poll();
        }
        assert!(a.received.contains(&b"hello".to_vec()) && !newcomer.is_closed());
        assert!(!members.iter().any(MemoryStream::is_closed));
        assert!(flood.iter().filter(|stream| !stream.is_closed()).count() <= 4);
        assert!(a.metric("errors_total", "accept_burst") > 0);

        a.send(b"challenge", 1);
        a.poll();
        b.poll();
        assert_eq!(b.received, [b"challenge"]);
    }
}

#[test]
fn flood_from_one_host_spares_a_member_whose_first_datagram_is_late() {
    for files_max in [None, Some(4)] {
        let mut a = Host::new();
        a.streams.host(addr(0), |host| host.files_max = files_max);
        let mut other_host = a.streams.listen(([10, 0, 0, 2], 1).into());
        let mut member = other_host.dial(addr(0)).expect("a dial");
        let flood: Vec<_> = (0..100).map(|_| a.connect(b"")).collect();
        a.poll();
        assert!(flood[0].is_closed() && !member.is_closed());
        write(&mut member, VALID);
        a.poll();
        assert_eq!(a.received, [b"ok"]);
    }
}

/// The driver yields to the reactor, which completes dials, only if it is busy. A task that wakes
/// itself looks idle to it.
#[test]
fn burst_of_connections_keeps_the_driver_busy_without_waking_it() {
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let mut limits = Limits::for_open_files(30);
    // An evicted in-memory stream would wake its reader.
    limits.unverified_max = usize::MAX;
    let mut a = Host::at(&Streams::default(), 0, limits);
    let burst = ACCEPTS_PER_POLL_MAX + 1;
    let _flood: Vec<_> = (0..burst).map(|_| a.connect(b"")).collect();
    let woken = Arc::new(Woken(AtomicBool::new(false)));
    let waker = Waker::from(Arc::clone(&woken));
    let cx = &mut Context::from_waker(&waker);
    assert!(a.tcp.poll_recv(cx, a.now, &mut []).is_pending());
    assert!(!woken.0.load(Ordering::Relaxed));
    assert_eq!(a.tcp.deadline(), Some(a.now));
    a.run(Duration::ZERO);
    assert_eq!(a.metric("opened_total", "accept"), burst);
}

#[test]
fn limits_of_zero_leave_room_for_one() {
    let mut limits = Limits::for_open_files(30);
    limits.outbound_max = 0;
    limits.inbound_max = 0;
    limits.unverified_max = 0;
    limits.queue_max = 0;
    limits.waiting_max = 0;
    let streams = Streams::default();
    let [mut a, mut b] = [0, 1].map(|n| Host::at(&streams, n, limits));
    a.send(b"ping", 1);
    // The connection is accepted before anything is written to it.
    b.poll();
    a.poll();
    b.poll();
    assert_eq!(b.received, [b"ping"]);
    assert_eq!(b.metric("connections", "inbound"), 1);
    assert_eq!(a.metric("opened_total", "dial"), 1);
}

#[test]
fn lack_of_files_closes_no_verified_connection() {
    let mut a = Host::new();
    let mut peers = [1, 2, 3].map(|n| a.peer(n));
    let member = a.connect(VALID);
    let idle = a.connect(b"");
    a.send(b"ping", 1);
    a.poll();
    a.streams.host(addr(0), |host| host.files_max = Some(3));
    a.run(10 * ACCEPT_PAUSE);
    a.now = a.now + IDLE_SWEEP_INTERVAL;
    a.poll();
    assert!(!member.is_closed() && !idle.is_closed());

    // The first dial displaces the unverified connection, and the second an idle dialled one.
    a.send(b"ping", 2);
    assert!(idle.is_closed());
    a.send(b"ping", 3);
    a.poll();
    assert!(!member.is_closed());
    assert_eq!(a.metric("closed_total", "out_of_files"), 2);
    for peer in &mut peers {
        peer.poll();
        assert_eq!(peer.received, [b"ping"]);
    }
}

#[test]
fn accepting_pauses_while_no_file_can_be_opened() {
    let mut a = Host::new();
    a.streams.host(addr(0), |host| host.files_max = Some(0));
    let _member = a.connect(VALID);
    a.run(10 * ACCEPT_PAUSE);
    assert_eq!(a.metric("errors_total", "accept"), 11);
    a.streams.host(addr(0), |host| host.files_max = None);
    a.run(ACCEPT_PAUSE);
    assert_eq!(a.received, [b"ok"]);
}

#[test]
fn least_recently_used_member_connection_is_evicted() {
    let mut a = Host::new();
    let mut members: Vec<_> = (0..8).map(|_| a.connect(VALID)).collect();
    a.run(MS);
    write(&mut members[0], VALID);
    a.run(MS);
    members.push(a.connect(VALID));
    a.poll();
    let closed: Vec<_> = (0..9).filter(|n| members[*n].is_closed()).collect();
    assert_eq!(closed, [1]);
    assert_eq!(a.metric("closed_total", "inbound_max"), 1);
}

#[test]
fn frames_lost_with_an_evicted_connection_are_counted() {
    let mut a = Host::new();
    let mut members: Vec<_> = (0..8).map(|_| a.connect(VALID)).collect();
    a.run(MS);
    // Two whole frames and the start of a third, which the executor has not noticed yet.
    members[0].write_unnoticed(&[VALID, VALID, &VALID[..3]].concat());
    members.push(a.connect(VALID));
    a.poll();
    assert!(members[0].is_closed());
    assert_eq!(a.metric("dropped_total", "evicted"), 3);

    let unverified = [&VALID[..3], b"", b"", b"", b"", b""].map(|bytes| a.connect(bytes));
    a.poll();
    assert!(unverified[0].is_closed() && unverified[1].is_closed());
    assert_eq!(a.metric("dropped_total", "evicted"), 4);
}

#[test]
fn garbage_on_an_evicted_connection_counts_as_one_frame() {
    let mut a = Host::new();
    let _peer = a.peer(1);
    let garbage = a.connect(b"");
    a.poll();
    garbage.write_unnoticed(&[0; 4_096]);
    a.streams.host(addr(0), |host| host.files_max = Some(1));
    a.send(b"ping", 1);
    assert!(garbage.is_closed());
    assert_eq!(a.metric("dropped_total", "evicted"), 1);
}

#[test]
fn only_ready_connections_are_read_until_the_next_sweep() {
    let mut a = Host::new();
    let mut members: Vec<_> = (0..8).map(|_| a.connect(VALID)).collect();
    let _probed = a.peer(1);
    a.request(1);
    a.poll();
    a.received.clear();
    a.streams.host(addr(0), |host| host.reads = 0);
    members[0].write_unnoticed(b"\0\x03ack");
    write(&mut members[1], &VALID.repeat(2));
    write(&mut members[2], b"\0\x02hi");
    a.poll();
    assert_eq!(a.received, [b"ok", b"hi", b"ok"]);
    assert_eq!(a.streams.host(addr(0), |host| host.reads), 4);
    a.now = a.now + SWEEP_INTERVAL;
    a.poll();
    assert_eq!(a.received[3], b"ack");
}

#[test]
fn sweeps_are_rare_while_responses_are_prompt() {
    let mut a = Host::new();
    let member = a.connect(VALID);
    let _probed = a.peer(1);
    let _silent = a.peer(2);
    a.streams.host(addr(2), |host| host.dials_lost = 1);
    a.request(2);
    a.poll();
    a.received.clear();
    member.write_unnoticed(b"\0\x05alive");
    while a.now < Instant::ZERO + IDLE_SWEEP_INTERVAL {
        a.request(1);
        a.poll();
        a.handle_response(1);
        assert!(a.received.is_empty(), "a sweep at {:?}", a.now);
        a.now = a.now + SWEEP_INTERVAL;
    }
    a.poll();
    assert_eq!(a.received, [b"alive"]);
}
