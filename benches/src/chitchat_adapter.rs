//! The metadata benchmark for chitchat, run over its lossless in-process transport.

use std::collections::BTreeMap;
use std::time::Duration;

use chitchat::transport::ChannelTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
    spawn_chitchat,
};
use tokio::time::{Instant, sleep};

use crate::identity::address;
use crate::metadata::{Changes, MEASURED, Results, percentile_99, value};

/// The key under which each node stores its metadata.
const KEY: &str = "meta";

/// Virtual warm-up time, long enough for the cluster to converge.
const WARM_UP: Duration = Duration::from_secs(60);

/// Interval at which the nodes' state is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time limit for a new node to learn all metadata.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

fn id(node: usize) -> ChitchatId {
    ChitchatId::new(format!("node-{node:04}"), 0, address(node))
}

async fn spawn(node: usize, transport: &ChannelTransport) -> ChitchatHandle {
    let config = ChitchatConfig {
        listen_addr: id(node).gossip_advertise_addr,
        chitchat_id: id(node),
        cluster_id: "benches".to_owned(),
        gossip_interval: Duration::from_secs(1),
        seed_nodes: vec![id(0).gossip_advertise_addr.to_string()],
        failure_detector_config: FailureDetectorConfig::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3_600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        // This version has the shorter digests.
        protocol_version: ProtocolVersion::V1,
    };
    let values = vec![(KEY.to_owned(), value(node, 0))];
    let spawned = spawn_chitchat(config, values, transport).await;
    spawned.expect("a free address of the transport")
}

/// Measures a chitchat cluster of `nodes` members, 1 % of which change their metadata each second
/// ([`Changes::Few`]).
pub(crate) fn chitchat(nodes: usize) -> Results {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.expect("a runtime").block_on(run(nodes))
}

async fn run(nodes: usize) -> Results {
    let transport = ChannelTransport::default();
    let mut members = Vec::new();
    for node in 0..nodes {
        members.push(spawn(node, &transport).await);
    }
    sleep(WARM_UP).await;

    let before = transport.statistics().num_bytes_total;
    let per_second = Changes::Few.per_second(nodes);
    let mut changed = BTreeMap::new();
    let mut delays = Vec::new();
    let start = Instant::now();
    let mut change = 0;
    while start.elapsed() < MEASURED {
        let due = start.elapsed().as_millis() as usize * per_second / 1_000 + 1;
        while change < due {
            let node = change * 7 % nodes;
            change += 1;
            let latest = value(node, change);
            let set = members[node]
                .with_chitchat(|chitchat| chitchat.self_node_state().set(KEY, &latest));
            set.await;
            let unaware: Vec<usize> = (0..nodes).filter(|other| *other != node).collect();
            changed.insert(node, (Instant::now(), latest, unaware));
        }
        sleep(POLL_INTERVAL).await;
        poll_changes(&members, &mut changed, &mut delays).await;
    }
    let bytes = (transport.statistics().num_bytes_total - before) as f64;
    for _ in 0..100 {
        sleep(POLL_INTERVAL).await;
        poll_changes(&members, &mut changed, &mut delays).await;
    }
    let missing = changed.values().map(|(_, _, unaware)| unaware.len()).sum();
    Results {
        bytes_per_second: bytes / MEASURED.as_secs_f64() / nodes as f64,
        known_after: percentile_99(delays, missing),
        joined_after: joined_after(nodes, &transport).await,
        suspected: 0,
    }
}

/// For each node, the time and value of its most recent metadata change, and the peers that have
/// not seen that change yet.
type Changed = BTreeMap<usize, (Instant, String, Vec<usize>)>;

async fn poll_changes(
    members: &[ChitchatHandle],
    changed: &mut Changed,
    delays: &mut Vec<Duration>,
) {
    for (node, (since, latest, unaware)) in changed {
        let id = id(*node);
        let mut still = Vec::new();
        for other in std::mem::take(unaware) {
            let knows = members[other].with_chitchat(|chitchat| {
                let state = chitchat.node_state(&id);
                state.and_then(|state| state.get(KEY)) == Some(latest)
            });
            match knows.await {
                true => delays.push(since.elapsed()),
                false => still.push(other),
            }
        }
        *unaware = still;
    }
}

async fn joined_after(nodes: usize, transport: &ChannelTransport) -> Option<Duration> {
    let start = Instant::now();
    let member = spawn(nodes, transport).await;
    while start.elapsed() < JOIN_TIMEOUT {
        sleep(POLL_INTERVAL).await;
        let known = member.with_chitchat(|chitchat| {
            let states = chitchat.node_states().values();
            states.filter(|state| state.get(KEY).is_some()).count()
        });
        if known.await > nodes {
            return Some(start.elapsed());
        }
    }
    None
}
