//! The number of TCP connections among 1,000 members that all join through one seed at once.
//!
//! Each member is a real node with the real TCP transport, on in-memory streams.

#![cfg(feature = "runtime")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use foca_runtime::io::{Instant, Transport as _};
use foca_runtime::metrics::PrometheusWriter;
use foca_runtime::protocol::Node;
use foca_runtime::tcp::{Limits, Tcp};
use foca_runtime::{Config, Event, NodeConfig, NodeId, PostcardCodec};
use foca_runtime_support::streams::{MemoryNetwork, Streams};

const MEMBERS: u16 = 1_000;

/// The interval at which dials complete and members run.
const STEP: Duration = Duration::from_millis(10);

fn addr(n: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 7_000 + n))
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct Member {
    node: Node<NodeId, PostcardCodec>,
    tcp: Tcp<MemoryNetwork>,
    woken: Arc<Woken>,
    due: Option<Instant>,
    files_max: usize,
}

impl Member {
    fn new(streams: &Streams, n: u16) -> Self {
        let config = NodeConfig::new(NodeId::new(addr(n), 1), PostcardCodec)
            .config(Config::lan())
            .seeds([addr(0)])
            .random_seed(u64::from(n) + 1);
        Self {
            node: Node::new(config, Instant::ZERO).expect("a valid configuration"),
            tcp: Tcp::new(streams.listen(addr(n)), Limits::for_open_files(1_024)),
            woken: Arc::new(Woken(AtomicBool::new(true))),
            due: None,
            files_max: 0,
        }
    }

    /// Runs one round of the driver, if one is due. Returns whether it was.
    fn step(&mut self, now: Instant, buf: &mut [u8]) -> bool {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now);
        let is_woken = self.woken.0.swap(false, Ordering::Relaxed);
        if !is_woken && !is_due(self.due) {
            return false;
        }
        let waker = Waker::from(Arc::clone(&self.woken));
        let cx = &mut Context::from_waker(&waker);
        let is_expired = is_due(self.tcp.deadline());
        if is_expired {
            self.tcp.handle_deadline(cx, now);
        }
        // In-memory streams always wake their reader, so a timer of the node needs no sweep.
        while (is_woken || is_expired)
            && let Poll::Ready(Ok((len, _))) = self.tcp.poll_recv(cx, now, buf)
        {
            let verdict = self.node.handle_datagram(now, &buf[..len]);
            self.tcp.handle_verdict(now, verdict);
        }
        if is_due(self.node.poll_timeout()) {
            self.node.handle_timeout(now);
        }
        while let Some((to, len)) = self.node.poll_transmit(now, buf) {
            let sent = self.tcp.poll_send(cx, now, &buf[..len], to);
            assert!(matches!(sent, Poll::Ready(Ok(()))), "{sent:?}");
        }
        assert!(self.tcp.poll_refused(cx, now, buf).is_pending());
        while let Some(event) = self.node.poll_event() {
            assert!(!matches!(event, Event::MemberDown(_)), "{event:?}");
        }
        let deadlines = [self.node.poll_timeout(), self.tcp.deadline()];
        self.due = deadlines.into_iter().flatten().min();
        true
    }

    /// Returns the sum of the samples whose line contains `pattern`.
    fn metric(&self, pattern: &str) -> usize {
        let mut writer = PrometheusWriter::new();
        self.tcp.metrics().expect("metrics")(&mut writer);
        let text = writer.finish();
        let lines = text.lines().filter(|line| line.contains(pattern));
        lines
            .filter_map(|line| line.split_once("} ")?.1.parse::<usize>().ok())
            .sum()
    }
}

#[test]
fn connections_stay_bounded_among_a_thousand_members() {
    let streams = Streams::default();
    let mut members: Vec<Member> = (0..MEMBERS).map(|n| Member::new(&streams, n)).collect();
    let mut buf = vec![0; 65_536];
    let mut now = Instant::ZERO;
    let mut run = |members: &mut [Member], duration: Duration| {
        let end = now + duration;
        while now < end {
            for (n, member) in (0..).zip(&mut *members) {
                if member.step(now, &mut buf) {
                    let files = streams.host(addr(n), |host| host.files);
                    member.files_max = member.files_max.max(files);
                }
            }
            streams.deliver();
            now = now + STEP;
        }
    };

    run(&mut members, Duration::from_secs(1));
    assert!(members.iter().all(|member| member.node.members().len() > 0));
    assert!(members[0].metric("inbound_max") > 0 && members[0].metric("outbound_max") > 0);
    // The seed accepts each batch of dials before any member has written, so it evicts some.
    let dropped = |members: &[Member]| -> usize {
        members.iter().map(|member| member.metric("dropped")).sum()
    };
    let dropped_joining = dropped(&members);
    assert!(dropped_joining < usize::from(MEMBERS), "{dropped_joining}");
    assert_eq!(members[0].metric("dropped"), 0);
    let is_complete = |member: &Member| member.node.members().len() + 1 == usize::from(MEMBERS);
    let mut seconds = 1;
    while !members.iter().all(is_complete) {
        assert!(seconds < 60, "the member lists are incomplete");
        run(&mut members, Duration::from_secs(1));
        seconds += 1;
    }
    // Long enough for gossip to end and its connections to expire.
    run(&mut members, Duration::from_secs(70));

    let peak = members
        .iter()
        .map(|member| member.files_max)
        .fold(0, usize::max);
    let open = members.iter().map(|member| member.metric("_connections{"));
    let mean = open.sum::<usize>() / members.len();
    println!(
        "complete after {seconds} s; sockets: {} on the seed and {peak} on any member at most, \
         {mean} when quiet; {dropped_joining} datagrams dropped",
        members[0].files_max
    );
    assert!(peak <= 512 && mean <= 180);
    assert_eq!(dropped(&members), dropped_joining);
}
