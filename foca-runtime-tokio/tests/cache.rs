//! Tests of the cache example, with real sockets and paused time.

#![allow(dead_code, reason = "the example has a main function as well")]

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use foca_runtime_tokio::Handle;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

#[path = "../examples/cache.rs"]
mod cache;

use cache::{REPLICAS, Settings, rebalance, request, ring, route, start, unblock};

/// Timeout of each wait, in virtual time.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Two clusters would merge if a node got the port of a seed that has left the other one.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

const MEMBERS: [(&str, &str); 4] = [
    ("cache-1", "a"),
    ("cache-2", "a"),
    ("cache-3", "b"),
    ("cache-4", "b"),
];

fn keys() -> impl Iterator<Item = String> {
    (0..16).map(|n| format!("user:{n}"))
}

/// Starts a cache node on a new port and waits until it is ready.
async fn start_node((name, zone): (&str, &str), peers: &[Handle]) -> io::Result<Handle> {
    let (node, values) = start(Settings {
        name: name.to_owned(),
        zone: zone.to_owned(),
        addr: ([127, 0, 0, 1], 0).into(),
        seeds: peers
            .iter()
            .map(|peer| peer.identity().socket_addr())
            .collect(),
    })?;
    let watcher = node.clone();
    tokio::spawn(async move { rebalance(&watcher, &values).await });
    timeout(TIMEOUT, node.ready()).await??;
    Ok(node)
}

async fn cluster() -> io::Result<Vec<Handle>> {
    let mut nodes = Vec::new();
    for member in MEMBERS {
        nodes.push(start_node(member, &nodes).await?);
    }
    for node in &nodes {
        let complete = node.wait_until(|view| ring(view).owners("", 4).len() == 4);
        timeout(TIMEOUT, complete).await??;
    }
    Ok(nodes)
}

/// The last value written to each key.
type Written = BTreeMap<String, String>;

fn write(node: &Handle, written: &mut Written, key: String, value: String) {
    let response = route(&ring(&node.view()), &format!("{key}={value}"));
    assert_eq!(response.as_ref(), Some(&value));
    written.insert(key, value);
}

/// Writes through each node in turn for three seconds, while the next node reads every key. Then
/// checks that both owners of each key, in different zones, hold its latest value.
async fn check(nodes: &[Handle], written: &mut Written) -> io::Result<()> {
    for round in 0..12 {
        let writer = &nodes[round % nodes.len()];
        let reader = &nodes[(round + 1) % nodes.len()];
        let new = format!("{round} of {}", nodes[0].identity());
        write(writer, written, new.clone(), "new".to_owned());
        write(writer, written, "latest".to_owned(), new);
        let ring = ring(&reader.view());
        let missed = written.keys().find(|key| route(&ring, key).is_none());
        assert_eq!(missed, None, "{} in round {round}", reader.identity());
        sleep(Duration::from_millis(250)).await;
    }
    let ring = ring(&nodes[0].view());
    for (key, value) in written {
        let owners = ring.owners(key, REPLICAS);
        let zones: BTreeSet<&str> = owners.iter().map(|owner| owner.tag("zone")).collect();
        assert_eq!(zones.len(), owners.len());
        for owner in owners {
            assert_eq!(request(owner, key)?, *value, "{key} at {}", owner.name());
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_misses_no_value() -> io::Result<()> {
    let _turn = ONE_AT_A_TIME.lock().await;
    let mut nodes = cluster().await?;
    let mut written = Written::new();
    for key in keys() {
        write(&nodes[0], &mut written, key, "first".to_owned());
    }
    for member in MEMBERS {
        let leaving = nodes.remove(0);
        assert_eq!(
            leaving.leave_gracefully(Duration::from_secs(3)).await,
            Ok(())
        );
        check(&nodes, &mut written).await?;
        nodes.push(start_node(member, &nodes).await?);
        check(&nodes, &mut written).await?;
        assert_eq!(ring(&nodes[0].view()).owners("", 9).len(), 4);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn replacement_under_new_names_misses_no_value() -> io::Result<()> {
    let _turn = ONE_AT_A_TIME.lock().await;
    let mut nodes = cluster().await?;
    let mut written = Written::new();
    for key in keys() {
        write(&nodes[0], &mut written, key, "first".to_owned());
    }
    for (name, zone) in MEMBERS {
        nodes.push(start_node((&format!("new-{name}"), zone), &nodes).await?);
        sleep(Duration::from_secs(1)).await;
        nodes.remove(0).leave_gracefully(TIMEOUT).await?;
        sleep(Duration::from_secs(1)).await;
    }
    check(&nodes, &mut written).await
}

/// Some keys have both of their owners among the members that leave.
#[tokio::test(start_paused = true)]
async fn members_that_leave_together_hand_their_values_over() -> io::Result<()> {
    let _turn = ONE_AT_A_TIME.lock().await;
    let mut nodes = cluster().await?;
    let mut written = Written::new();
    for key in keys() {
        write(&nodes[0], &mut written, key, "first".to_owned());
    }
    check(&nodes, &mut written).await?;
    for node in [nodes.remove(2), nodes.remove(0)] {
        node.leave();
    }
    sleep(Duration::from_secs(2)).await;
    check(&nodes, &mut written).await
}

#[tokio::test(start_paused = true)]
async fn crashed_members_keys_are_reassigned() -> io::Result<()> {
    let _turn = ONE_AT_A_TIME.lock().await;
    let mut nodes = cluster().await?;
    let mut written = Written::new();
    for key in keys() {
        write(&nodes[0], &mut written, key, "first".to_owned());
    }
    nodes.remove(0).stop();
    let owners = |node: &Handle| -> usize {
        let ring = ring(&node.view());
        keys().map(|key| ring.owners(key, REPLICAS).len()).sum()
    };
    sleep(Duration::from_secs(20)).await;
    assert_eq!(owners(&nodes[0]), 32);
    check(&nodes, &mut written).await
}
