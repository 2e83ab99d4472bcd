// SPDX-License-Identifier: CC0-1.0
//! Repair goes on at 500 writes a second between distant members.

use futures_util::FutureExt;

use crate::cluster::{Cluster, link, secs};

const KEYS: u32 = 10_000;

/// Returns two members that have been overwriting random keys of a filled map.
fn busy(round_trip_millis: u64, skew_millis: i64) -> Cluster {
    let mut cluster = Cluster::new(1, link(0, round_trip_millis)).with_members(2);
    cluster.at(0, |host| host.clock.step(skew_millis));
    let map = cluster.map(0);
    for key in 0..KEYS {
        map.insert(&format!("steady/{key}"), "").expect("room");
    }
    cluster.net.run_for(secs(20));
    (0..20).for_each(|_| cluster.write_steadily(&[0, 1], KEYS));
    cluster
}

#[track_caller]
fn write_until(cluster: &mut Cluster, seconds_max: u64, is_done: impl Fn() -> bool) {
    let start = cluster.net.now();
    while !is_done() {
        assert!(cluster.net.now() < start + secs(seconds_max), "timed out");
        cluster.write_steadily(&[0, 1], KEYS);
    }
    println!("took {:?}", cluster.net.now().duration_since(start));
}

#[test]
fn missed_write_arrives_whichever_clock_is_ahead() {
    // A restored entry is not pushed.
    let mut other = Cluster::lan().with_members(1);
    let source = other.map(0);
    source.insert("missed", "").unwrap();

    for skew_millis in [0, 50_000, -50_000] {
        let mut cluster = busy(400, skew_millis);
        cluster.map(0).restore(&source.snapshot()).unwrap();
        let map = cluster.map(1);
        write_until(&mut cluster, 30, || map.get("missed").is_some());
    }
}

#[test]
fn newcomer_syncs() {
    let mut cluster = busy(500, 0);
    cluster.start(2);
    let map = cluster.map(2);
    write_until(&mut cluster, 60, || {
        map.synced().now_or_never() == Some(Ok(()))
    });
}
