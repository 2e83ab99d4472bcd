//! Members addressed by key on a custom transport, in virtual time.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use std::time::Duration;

use foca_runtime::testing::memory::{INBOX_MAX, Key, KeyedId, MemoryTransport, Network};
use foca_runtime_tokio::io::{Instant, Transport, WriteMetrics};
use foca_runtime_tokio::protocol::{Member, Reject};
use foca_runtime_tokio::{Config, Handle, NodeConfig, PostcardCodec, State, spawn_transport};
use tokio::time::{self, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// What a test tells a [`Spy`] to do, and what the spy observed.
#[derive(Default)]
struct Script {
    bytes_max: Option<usize>,
    is_plaintext: bool,
    /// How long after the first send the transport wants to be woken. Until then it is not flushed.
    flush_delay: Option<Duration>,
    deadline: Option<Instant>,
    longest: usize,
    verdicts: Vec<Result<(), Reject>>,
}

struct Spy {
    inner: MemoryTransport<Key>,
    script: Arc<Mutex<Script>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic")
}

impl Transport for Spy {
    type Addr = Key;

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, Key)>> {
        self.inner.poll_recv(cx, now, buf)
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        datagram: &[u8],
        to: Key,
    ) -> Poll<io::Result<()>> {
        let mut script = lock(&self.script);
        script.longest = script.longest.max(datagram.len());
        if let Some(delay) = script.flush_delay.take() {
            script.deadline = Some(now + delay);
        }
        self.inner.poll_send(cx, now, datagram, to)
    }

    fn poll_refused(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        quoted: &mut [u8],
    ) -> Poll<(usize, Key)> {
        self.inner.poll_refused(cx, now, quoted)
    }

    fn is_authenticated(&self) -> bool {
        true
    }

    fn handle_verdict(&mut self, _: Instant, verdict: Result<(), Reject>) {
        lock(&self.script).verdicts.push(verdict);
    }

    fn deadline(&self) -> Option<Instant> {
        lock(&self.script).deadline
    }

    fn handle_deadline(&mut self, _: &mut Context<'_>, _: Instant) {
        lock(&self.script).deadline = None;
    }

    fn is_flushed(&self) -> bool {
        self.deadline().is_none()
    }

    fn datagram_bytes_max(&self) -> Option<usize> {
        lock(&self.script).bytes_max
    }

    fn is_encrypted(&self) -> bool {
        !lock(&self.script).is_plaintext
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        let script = Arc::clone(&self.script);
        Some(Arc::new(move |writer| {
            writer.sample(
                "foca_transport_verdicts_total",
                &[],
                lock(&script).verdicts.len(),
            );
        }))
    }
}

const fn key(n: u8) -> Key {
    Key([n; 32])
}

const fn id(n: u8) -> KeyedId {
    KeyedId::new(key(n), n as u64)
}

fn config(n: u8) -> NodeConfig<KeyedId, PostcardCodec> {
    NodeConfig::new(id(n), PostcardCodec)
        .random_seed(n.into())
        .seeds([key(1)])
        .tags([("n", n.to_string())])
}

fn start_at(
    network: &Network<Key>,
    at: Key,
    config: NodeConfig<KeyedId, PostcardCodec>,
    script: Script,
) -> (Handle<KeyedId>, Arc<Mutex<Script>>) {
    let script = Arc::new(Mutex::new(script));
    let spy = Spy {
        inner: network.bind(at).expect("a free key"),
        script: Arc::clone(&script),
    };
    let (node, _) = spawn_transport(spy, config).expect("a valid configuration");
    (node, script)
}

fn start(network: &Network<Key>, n: u8) -> Handle<KeyedId> {
    start_at(network, key(n), config(n), Script::default()).0
}

#[tokio::test(start_paused = true)]
async fn keyed_cluster_has_every_feature() {
    let network = Network::default();
    let nodes = [1, 2, 3].map(|n| start(&network, n));
    let elections = nodes
        .each_ref()
        .map(|node| node.election(|_| true).quorum(2));
    sleep(20 * SECOND).await;
    for (node, election) in nodes.iter().zip(&elections) {
        let view = node.view();
        assert!(node.readiness().is_ready());
        assert_eq!(view.len(), 3);
        assert_eq!(view.get(&key(2)).expect("a member").tag("n"), "2");
        assert_eq!(election.leader().map(|leader| leader.id), Some(id(1)));
    }
    let leadership = elections[0].leadership().expect("the oldest leads");
    assert_eq!(leadership.holder, format!("{}#1", "01".repeat(32)));

    let owners = nodes.each_ref().map(|node| {
        let ring = node.view().ring(|_| true);
        (0..60)
            .map(|n| ring.owners(format!("{n}").as_str(), 1)[0].id)
            .collect::<Vec<_>>()
    });
    assert!(owners[0] == owners[1] && owners[1] == owners[2]);
    assert!([1, 2, 3].iter().all(|n| owners[0].contains(&id(*n))));

    let mut events = nodes[2].user_events::<String>();
    nodes[1].send_event("deploy").expect("a short event");
    let event = timeout(5 * SECOND, events.next())
        .await
        .expect("in time")
        .expect("an event");
    assert_eq!((event.from, event.value.as_str()), (id(2), "deploy"));

    let mut queries = nodes[2].queries();
    tokio::spawn(async move { queries.next().await.expect("a query").respond(b"0.7") });
    assert_eq!(
        nodes[0].query(&id(3), "load", b"", SECOND).await,
        Ok(b"0.7".to_vec())
    );

    nodes[0].stop();
    sleep(30 * SECOND).await;
    assert!(elections[1].leadership().expect("the next leads").token > leadership.token);
    assert!(
        nodes
            .iter()
            .any(|node| node.driver_stats().datagrams_refused > 0)
    );
}

#[tokio::test(start_paused = true)]
async fn datagram_that_claims_another_sender_is_rejected() {
    let network = Network::default();
    let (node, script) = start_at(&network, key(1), config(1), Script::default());
    let _mislabelled = start_at(&network, key(9), config(2), Script::default());
    sleep(5 * SECOND).await;
    let rejected = node.stats().datagrams_rejected.of(Reject::WrongSender);
    assert!(rejected > 0);
    assert_eq!(
        lock(&script).verdicts,
        vec![Err(Reject::WrongSender); rejected as usize]
    );
    assert_eq!(node.driver_stats().datagrams_sent, 0);
    assert!(
        node.prometheus()
            .contains(&format!("\nfoca_transport_verdicts_total {rejected}\n"))
    );

    start(&network, 3);
    sleep(5 * SECOND).await;
    assert!(lock(&script).verdicts.contains(&Ok(())));
    assert_eq!(node.members(), [Member::alive(id(3))]);
}

#[tokio::test(start_paused = true)]
async fn blocked_peer_is_declared_down_and_delays_no_other() {
    let network = Network::default();
    let _frozen = network.bind(key(9)).expect("a free key");
    for _ in 0..INBOX_MAX {
        network
            .send(&[], key(8), &key(9))
            .expect("room in the inbox");
    }
    let nodes = [1, 2].map(|n| start(&network, n));
    sleep(SECOND).await;
    nodes[0]
        .merge([Member::alive(id(9))])
        .expect("a running node");
    assert_eq!(nodes[0].members().len(), 2);
    sleep(30 * SECOND).await;
    for node in &nodes {
        assert_eq!(
            node.member(key(9)).map(|member| member.state),
            Some(State::Down)
        );
        assert_eq!((node.members().len(), node.stats().refutations), (1, 0));
        let stats = node.driver_stats();
        assert!(stats.sends_dropped > 0);
        assert_eq!((stats.sends_blocked, stats.send_errors), Default::default());
    }
}

#[tokio::test(start_paused = true)]
async fn merge_connects_clusters_and_fails_after_a_stop() {
    let network = Network::default();
    let nodes = [1, 2].map(|n| start(&network, n));
    let (apart, _) = start_at(
        &network,
        key(3),
        NodeConfig::new(id(3), PostcardCodec),
        Script::default(),
    );
    sleep(5 * SECOND).await;
    assert_eq!(apart.members().len(), 0);
    apart.merge(nodes[0].all_members()).expect("a running node");
    sleep(30 * SECOND).await;
    assert_eq!(
        [&nodes[0], &nodes[1], &apart].map(|node| node.members().len()),
        [2; 3]
    );
    apart.stop();
    assert!(apart.merge([Member::alive(id(4))]).is_err());
    assert_eq!(apart.member(key(4)), None);
}

#[tokio::test(start_paused = true)]
async fn datagrams_fit_the_transport() {
    let network = Network::default();
    let script = || Script {
        bytes_max: Some(300),
        ..Script::default()
    };
    let nodes: Vec<_> = (1..=12)
        .map(|n| start_at(&network, key(n), config(n), script()))
        .collect();
    nodes[0].0.set_config(Config::lan()).expect("a preset");
    sleep(30 * SECOND).await;
    for (node, script) in &nodes {
        assert_eq!(
            (node.members().len(), node.config().datagram_bytes_max),
            (11, 300)
        );
        assert!(lock(script).longest <= 300);
    }
}

#[tokio::test(start_paused = true)]
async fn deadline_wakes_a_node_that_has_no_timer_due() {
    let network = Network::default();
    let delay = Duration::from_millis(7);
    let script = Script {
        flush_delay: Some(delay),
        ..Script::default()
    };
    let (_node, script) = start_at(&network, key(2), config(2), script);
    sleep(delay / 2).await;
    assert!(lock(&script).deadline.is_some());
    sleep(delay).await;
    assert_eq!(lock(&script).deadline, None);
}

#[tokio::test(start_paused = true)]
async fn graceful_leave_waits_for_the_transport_within_its_timeout() {
    let network = Network::default();
    start(&network, 1);
    for (n, delay, expected) in [(2, 3, 3), (3, 60, 10)] {
        let (node, script) = start_at(&network, key(n), config(n), Script::default());
        sleep(10 * SECOND).await;
        lock(&script).flush_delay = Some(delay * SECOND);
        let started = time::Instant::now();
        let _ = node.leave_gracefully(10 * SECOND).await;
        assert_eq!(started.elapsed().as_secs(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_plaintext_transport_needs_a_secret() {
    let starts = |is_plaintext, config| {
        let spy = Spy {
            inner: Network::default().bind(key(1)).expect("a free key"),
            script: Arc::new(Mutex::new(Script {
                is_plaintext,
                ..Script::default()
            })),
        };
        spawn_transport(spy, config).is_ok()
    };
    assert!(starts(false, config(1)));
    assert!(!starts(true, config(1)));
    assert!(starts(true, config(1).secret("1".repeat(64))));
}
