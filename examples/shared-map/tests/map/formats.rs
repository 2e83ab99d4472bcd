// SPDX-License-Identifier: CC0-1.0
//! Snapshots and messages equal those in `recorded.txt`, which release 0.1.8 produced.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::{Cluster, secs};

fn recorded(name: &str) -> Vec<u8> {
    let text = std::fs::read_to_string("tests/map/recorded.txt").expect("a file");
    let mut lines = text.lines().filter_map(|line| line.split_once(' '));
    let (_, hex) = lines.find(|line| line.0 == name).expect("a known name");
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
    (0..hex.len()).step_by(2).map(byte).collect()
}

#[track_caller]
fn assert_recorded(name: &str, bytes: &[u8]) {
    assert_eq!(bytes, recorded(name), "{name}");
}

fn pair() -> Cluster {
    let mut cluster = Cluster::lan();
    // Ranges then start at zero, and a batch ends after 5 kB.
    cluster.settings.retention = Duration::MAX;
    cluster.rate = 10_000;

    // The tests start between two periodic comparisons.
    let mut cluster = cluster.with_members(2);
    cluster.net.run_for(secs(2));
    cluster
}

#[test]
fn snapshot_opens() {
    let map = pair().map(0);
    map.restore(&recorded("snapshot")).unwrap();
    assert_eq!(map.keys(""), ["colour"]);
    assert_eq!(map.get("colour").unwrap(), b"blue");
    assert_recorded("snapshot", &map.snapshot());
}

#[test]
fn member_sends_the_recorded_requests() {
    let mut cluster = pair();
    let mut queries = cluster.at(1, |host| host.node.queries());
    let map = cluster.map(0);
    map.insert("colour", "blue").unwrap();
    map.remove("size").unwrap();
    assert_recorded("snapshot", &map.snapshot());

    cluster.at(0, |_| ());
    cluster.block_on(1, async move {
        for (request, response) in [
            ("merge", "merged"),
            ("compare", "compared-more"),
            ("fetch", "fetched-part"),
            ("fetch-rest", "fetched-all"),
        ] {
            let mut query = queries.next().await.unwrap();
            // The query's number depends on how many came before.
            query.payload[1] = 0;
            assert_eq!(query.name, "map.test");
            assert_recorded(request, &query.payload);
            query.respond(recorded(response)).unwrap();
        }
    });
}

/// Sends member 0 a recorded request, and checks its response.
fn assert_responds(cluster: &mut Cluster, request: &str, expected: &str) {
    let (to, now) = cluster.at(0, |host| (host.node.identity(), host.clock.millis()));
    let (node, request) = (cluster.at(1, |host| host.node.clone()), recorded(request));
    let query = async move { node.query(&to, "map.test", &request, secs(5)).await };
    let response = cluster.block_on(1, query).expect("a response");

    // Only the responder's clock may differ from the recording.
    let split = |bytes| postcard::take_from_bytes::<(u8, u64)>(bytes).expect("a header");
    let recording = recorded(expected);
    let ((version, time), body) = split(&response);
    assert!((now..now + 5_000).contains(&time));
    assert_eq!(
        (version, body),
        (recording[0], split(&recording).1),
        "{expected}: {response:?}"
    );
}

#[test]
fn member_sends_the_recorded_responses() {
    let mut cluster = pair();
    assert_responds(&mut cluster, "merge", "merged");
    assert_recorded("snapshot", &cluster.map(0).snapshot());
    assert_responds(&mut cluster, "compare", "compared-equal");
    assert_responds(&mut cluster, "fetch", "fetched-all");

    let mut other = pair();
    let source = other.map(0);
    source.insert("first", [1; 5_000]).unwrap();
    source.insert("second", [2; 5_000]).unwrap();
    cluster.map(0).restore(&source.snapshot()).unwrap();
    assert_responds(&mut cluster, "compare", "compared-more");
    assert_responds(&mut cluster, "fetch", "fetched-part");
}

#[test]
fn large_query_has_the_recorded_parts() {
    let mut cluster = pair();
    let (to, mut queries) = cluster.at(1, |host| (host.node.identity(), host.node.queries()));
    cluster.at(0, |host| {
        let large = Arc::clone(&host.large);
        host.spawn(async move { drop(large.query(&to, "large", &[7; 833], secs(5)).await) });
    });
    cluster.block_on(1, async move {
        for (header, length) in [("first-header", 832), ("last-header", 1)] {
            let mut query = queries.next().await.unwrap();
            query.payload[1] = 0;
            assert_recorded(header, &query.payload[..4]);
            assert_eq!(query.payload[4..], vec![7; length]);
            query.respond([]).unwrap();
        }
    });
}
