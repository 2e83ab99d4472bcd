//! Filtered event streams of a cluster that runs in virtual time.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use foca_runtime::protocol::NoBroadcasts;
use foca_runtime::testing::memory::Network;
use foca_runtime::{Handle, NodeConfig, NodeId, PostcardCodec};
use foca_runtime_tokio::spawn_transport;
use http::HeaderMap;
use http_body::Body as _;
use serde_json::Value;
use tokio::time::sleep;

use crate::Body;
use crate::history::History;
use crate::history::recorder::Recorder;
use crate::params::Params;
use crate::routes::events::events;
use crate::routes::members::members;

/// Long enough for any change to reach the observer, including a crash.
const SETTLE_TIME: Duration = Duration::from_secs(30);

const HOUR: Duration = Duration::from_secs(3_600);

const WEB: [(&str, &str); 2] = [("name", "a"), ("role", "web")];
const DB: [(&str, &str); 2] = [("name", "a"), ("role", "db")];

/// An observer whose recorder runs only on request, so that a test decides what is coalesced.
struct Cluster {
    network: Network<SocketAddr>,
    generation: u64,
    observer: Handle,
    history: Arc<History>,
    recorder: Recorder<NodeId, PostcardCodec, NoBroadcasts>,
}

fn addr(host: u8) -> SocketAddr {
    ([10, 0, 0, host], 7946).into()
}

fn params(query: &str) -> Params {
    Params::from_uri(&format!("/?{query}").parse().expect(query)).expect(query)
}

/// Returns as much of a body as is ready.
fn read(body: &mut Body) -> String {
    let mut text = Vec::new();
    let mut cx = Context::from_waker(Waker::noop());
    while let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut *body).poll_frame(&mut cx) {
        text.extend(frame.into_data().expect("data"));
    }
    String::from_utf8(text).expect("text")
}

fn new_events(stream: &mut Body) -> Vec<Value> {
    let text = read(stream);
    let data = text.lines().filter_map(|line| line.strip_prefix("data: "));
    data.map(|json| serde_json::from_str(json).expect(json))
        .collect()
}

/// Returns the types of the new events, except for those that only the timing of probes decides.
fn new_types(stream: &mut Body) -> String {
    let events = new_events(stream);
    let types = events.iter().filter_map(|event| event["event"].as_str());
    types
        .filter(|name| !["silent", "suspect"].contains(name))
        .collect::<Vec<_>>()
        .join(" ")
}

impl Cluster {
    fn new(retention: Duration) -> Self {
        let network = Network::default();
        let config = NodeConfig::new(NodeId::new(addr(1), 1), PostcardCodec)
            .name("observer")
            .retain_failed(retention)
            .retain_left(retention);
        let transport = network.bind(addr(1)).expect("a free address");
        let (observer, _) = spawn_transport(transport, config).expect("valid");
        let (history, recorder) = Recorder::new(&observer);
        Self {
            network,
            generation: 0,
            observer,
            history,
            recorder,
        }
    }

    async fn start(&mut self, host: u8, tags: &[(&str, &str)]) -> Handle {
        // Lets the driver of a stopped node release the address.
        sleep(Duration::from_millis(1)).await;
        self.generation += 1;
        let config = NodeConfig::new(NodeId::new(addr(host), self.generation), PostcardCodec)
            .seeds([addr(1)])
            .tags(tags.iter().copied());
        let transport = self.network.bind(addr(host)).expect("a free address");
        spawn_transport(transport, config).expect("valid").0
    }

    fn record(&mut self) {
        let mut cx = Context::from_waker(Waker::noop());
        while self.recorder.poll_events(&mut cx).expect("running") <= Instant::now() {}
    }

    async fn settle(&mut self) {
        sleep(SETTLE_TIME).await;
        self.record();
    }

    fn watch(&self, filter: &str) -> Body {
        let response = events(&self.history, params(filter), &HeaderMap::new());
        response.expect(filter).into_body()
    }

    fn list(&self, filter: &str) -> Vec<Value> {
        let params = params(&format!("state=alive,suspect&{filter}"));
        let response = members(&self.observer.view().with_departed(), params).expect(filter);
        let list: Value = serde_json::from_str(&read(&mut response.into_body())).expect("JSON");
        let mut list = list["members"].as_array().expect("a list").clone();
        // It changes if a suspicion is refuted between two runs of the recorder.
        for member in &mut list {
            member["since"].take();
        }
        list
    }
}

async fn leave(node: &Handle) {
    // In the random test, the node may not have found a peer yet.
    let _ = node.leave_gracefully(Duration::from_secs(3)).await;
    node.stop();
}

#[tokio::test(start_paused = true)]
async fn tags_event_goes_to_the_old_and_the_new_filter() {
    let mut cluster = Cluster::new(HOUR);
    let node = cluster.start(2, &WEB).await;
    cluster.settle().await;
    let mut streams = ["tag=role=web", "tag=role=db", "tag=role=cache"].map(|it| cluster.watch(it));
    let mut types = || streams.each_mut().map(new_types);

    node.set_tag("role", "db").expect("a short tag");
    cluster.settle().await;
    assert_eq!(types(), ["tags", "tags", ""]);

    node.stop();
    let node = cluster.start(2, &WEB).await;
    cluster.settle().await;
    assert_eq!(types(), ["restarted tags", "tags", ""]);

    node.stop();
    let node = cluster.start(2, &WEB).await;
    cluster.settle().await;
    assert_eq!(types(), ["restarted", "", ""], "the tags are the same");

    node.stop();
    let node = cluster.start(3, &DB).await;
    cluster.settle().await;
    assert_eq!(types(), ["replaced tags", "up tags", ""]);

    node.set_tag("role", "web").expect("a short tag");
    leave(&node).await;
    cluster.settle().await;
    assert_eq!(types(), ["tags left", "tags", ""]);

    let _node = cluster.start(3, &DB).await;
    cluster.settle().await;
    assert_eq!(types(), ["tags", "up tags", ""]);
}

#[tokio::test(start_paused = true)]
async fn tags_beyond_the_limit_count_as_missing() {
    let mut cluster = Cluster::new(HOUR);
    let mut streams = ["tag=role=web", "tag=role=", ""].map(|filter| cluster.watch(filter));
    let long = "x".repeat(1_015);
    let node = cluster.start(2, &[("long", &long), ("role", "web")]).await;
    cluster.settle().await;
    assert_eq!(cluster.list("tag=role=web").len(), 1);
    node.set_tag("role", "db").expect("a short tag");
    cluster.settle().await;
    assert_eq!(
        streams.each_mut().map(new_types),
        ["", "up tags", "up tags"]
    );
}

/// An xorshift generator (Marsaglia 2003).
struct Random(u64);

impl Random {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        choices[(self.0 >> 32) as usize % choices.len()]
    }
}

/// Changes the tags at one address, or stops its node, or starts another there. Names are drawn
/// at random too, so a start can be a restart, a move, a replacement or a name conflict.
async fn disturb(cluster: &mut Cluster, nodes: &mut [Option<Handle>; 4], random: &mut Random) {
    let index: u8 = random.pick(&[0, 1, 2, 3]);
    let slot = &mut nodes[usize::from(index)];
    let tags = [
        ("name", random.pick(&["a", "b", "c", "d", ""])),
        ("role", random.pick(&["web", "web", "db"])),
        ("drain", random.pick(&["", "", "yes"])),
    ];
    if let Some(node) = slot {
        if random.pick(&[true, false]) {
            let (key, value) = random.pick(&tags);
            node.set_tag(key, value).expect("a short tag");
        }
        match random.pick(&["stay", "crash", "leave"]) {
            "crash" => node.stop(),
            "leave" => leave(node).await,
            _ => return,
        }
    }
    *slot = if random.pick(&[true, true, false]) {
        Some(cluster.start(2 + index, &tags).await)
    } else {
        None
    };
}

#[tokio::test(start_paused = true)]
async fn listing_on_every_event_gives_the_right_list() {
    let filters = [
        "tag=role=web&tag=drain=",
        "tag=role!=web",
        "tag=name~a,b",
        "tag=drain=",
    ];
    let mut seen = BTreeSet::new();
    for seed in 1..=3_u64 {
        let mut random = Random(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        let retention = [Duration::ZERO, SETTLE_TIME, HOUR][seed as usize % 3];
        let mut cluster = Cluster::new(retention);
        let mut nodes = [const { None }; 4];
        let mut clients = filters.map(|it| (it, cluster.watch(it), cluster.list(it)));
        for step in 0..120 {
            disturb(&mut cluster, &mut nodes, &mut random).await;
            sleep(Duration::from_millis(random.pick(&[0, 20, 600, 8_000]))).await;
            if random.pick(&[true, false, false]) {
                continue;
            }
            cluster.record();
            for (filter, stream, list) in &mut clients {
                let context = format!("seed {seed}, step {step}, {filter}");
                for event in new_events(stream) {
                    *list = cluster.list(filter);
                    let kind = event["event"].as_str().expect("a type");
                    let is_listed = list.iter().any(|it| it["addr"] == event["member"]["addr"]);
                    let is_added = ["up", "restarted"].contains(&kind);
                    assert!(is_listed || !is_added, "{context}: {event}");
                    seen.insert(kind.to_owned());
                }
                assert_eq!(*list, cluster.list(filter), "{context}");
            }
        }
        nodes.iter().flatten().for_each(Handle::stop);
        cluster.observer.stop();
    }
    for kind in ["up", "restarted", "replaced", "tags", "down", "left"] {
        assert!(seen.contains(kind), "no {kind} among {seen:?}");
    }
}
