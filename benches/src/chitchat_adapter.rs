//! The metadata benchmark for chitchat, run over its lossless in-process transport.

use std::time::Duration;

use chitchat::transport::ChannelTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
    spawn_chitchat,
};
use tokio::time::{Instant, sleep};

use crate::identity::address;
use crate::metadata::{Changes, MEASURED, Results, percentile_99, value};
use crate::tag_changes::{Cost, TICK, Workload};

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

async fn spawn(
    node: usize,
    values: Vec<(String, String)>,
    transport: &ChannelTransport,
) -> ChitchatHandle {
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
    let spawned = spawn_chitchat(config, values, transport).await;
    spawned.expect("a free address of the transport")
}

/// Measures a chitchat cluster of `nodes` members, 1 % of which change their metadata each second
/// ([`Changes::Few`]).
pub(crate) fn chitchat(nodes: usize) -> Results {
    block_on(async {
        let transport = ChannelTransport::default();
        let mut members = Vec::new();
        for node in 0..nodes {
            members.push(spawn(node, vec![(KEY.to_owned(), value(node, 0))], &transport).await);
        }
        let per_second = Changes::Few.per_second(nodes);
        let run = run(&members, &transport, per_second, KEY, value).await;
        Results {
            bytes_per_second: run.bytes as f64 / MEASURED.as_secs_f64() / nodes as f64,
            known_after: percentile_99(run.delays, run.missing),
            joined_after: joined_after(nodes, &transport).await,
            suspected: 0,
        }
    })
}

/// Measures a chitchat cluster whose members change one key of many.
pub(crate) fn tag_changes(workload: Workload) -> Cost {
    block_on(async {
        let transport = ChannelTransport::default();
        let mut members = Vec::new();
        for node in 0..workload.members {
            members.push(spawn(node, workload.tags(0).collect(), &transport).await);
        }
        let per_second = workload.changes_per_second;
        let tick = |_, change: usize| change.to_string();
        let run = run(&members, &transport, per_second, TICK, tick).await;
        Cost::new(
            members.len(),
            run.datagrams,
            run.bytes,
            run.delays,
            run.missing,
        )
    })
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    runtime.expect("a runtime").block_on(future)
}

/// The traffic during a measurement, and the time until each peer had each change or a later one.
struct Run {
    datagrams: u64,
    bytes: u64,
    delays: Vec<Duration>,
    missing: usize,
}

/// A change, and the peers that have not seen it yet.
struct Change {
    node: usize,
    /// The version that chitchat gave it.
    version: u64,
    since: Instant,
    unaware: Vec<usize>,
}

/// Lets the members take turns to set `key` to `value(member, number of the change)`.
async fn run(
    members: &[ChitchatHandle],
    transport: &ChannelTransport,
    per_second: usize,
    key: &str,
    value: fn(usize, usize) -> String,
) -> Run {
    sleep(WARM_UP).await;
    let before = transport.statistics();

    let mut changes = Vec::new();
    let mut delays = Vec::new();
    let start = Instant::now();
    while start.elapsed() < MEASURED {
        let due = start.elapsed().as_millis() as usize * per_second / 1_000 + 1;
        for change in changes.len()..due {
            let node = change * 7 % members.len();
            let version = members[node].with_chitchat(|chitchat| {
                chitchat.self_node_state().set(key, value(node, change + 1));
                chitchat.self_node_state().max_version()
            });
            changes.push(Change {
                node,
                version: version.await,
                since: Instant::now(),
                unaware: (0..members.len()).filter(|other| *other != node).collect(),
            });
        }
        sleep(POLL_INTERVAL).await;
        poll_changes(members, &mut changes, &mut delays).await;
    }

    // The last changes get time to spread, but that traffic is not measured.
    let after = transport.statistics();
    for _ in 0..100 {
        sleep(POLL_INTERVAL).await;
        poll_changes(members, &mut changes, &mut delays).await;
    }

    Run {
        datagrams: after.num_messages_total - before.num_messages_total,
        bytes: after.num_bytes_total - before.num_bytes_total,
        delays,
        missing: changes.iter().map(|change| change.unaware.len()).sum(),
    }
}

async fn poll_changes(
    members: &[ChitchatHandle],
    changes: &mut [Change],
    delays: &mut Vec<Duration>,
) {
    for change in changes {
        let id = id(change.node);
        for other in std::mem::take(&mut change.unaware) {
            let knows = members[other].with_chitchat(|chitchat| {
                let state = chitchat.node_state(&id);
                state.is_some_and(|state| state.max_version() >= change.version)
            });
            if knows.await {
                delays.push(change.since.elapsed());
            } else {
                change.unaware.push(other);
            }
        }
    }
}

async fn joined_after(nodes: usize, transport: &ChannelTransport) -> Option<Duration> {
    let start = Instant::now();
    let member = spawn(nodes, vec![(KEY.to_owned(), value(nodes, 0))], transport).await;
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
