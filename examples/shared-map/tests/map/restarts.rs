// SPDX-License-Identifier: CC0-1.0
//! Restarts, `synced` and snapshots.

use futures_util::FutureExt;
use shared_map::Error;

use crate::cluster::{Cluster, addr, secs, take_warnings};

fn filled() -> Cluster {
    let mut cluster = Cluster::lan();
    cluster.rate = 1_000_000;
    let mut cluster = cluster.with_members(5);
    // At that rate, this takes two batches.
    cluster.write(0, 1_000);
    cluster.until(secs(5), Cluster::is_complete);
    cluster
}

#[test]
fn rolling_restart_that_waits_for_synced_keeps_every_entry() {
    let mut cluster = filled();
    for host in 0..5 {
        let node = cluster.at(host, |host| host.node.clone());
        let left = cluster.block_on(host, async move { node.leave_gracefully(secs(3)).await });
        assert_eq!(left, Ok(()));
        cluster.net.kill(&addr(host));
        cluster.start(host);
        assert_eq!(cluster.synced(host), Ok(()));
        assert!(cluster.is_complete());
    }
    assert_eq!(take_warnings(), "");
}

#[test]
fn full_restart_with_one_snapshot_keeps_every_entry() {
    let mut cluster = filled();
    let snapshot = cluster.map(4).snapshot();
    (0..5).for_each(|host| drop(cluster.net.kill(&addr(host))));
    (0..5).for_each(|host| cluster.start(host));
    cluster.at(4, |host| host.map.restore(&snapshot)).unwrap();
    cluster.until(secs(10), Cluster::is_complete);
}

#[test]
fn member_without_a_reachable_seed_is_isolated_until_it_has_one() {
    let mut cluster = filled();
    cluster.split(5);
    cluster.start(5);
    assert_eq!(cluster.synced(5), Err(Error::Isolated));
    cluster.net.heal();
    cluster.until(secs(60), Cluster::is_complete);
    cluster.net.run_for(secs(1));
    assert_eq!(cluster.synced(5), Ok(()));
}

#[test]
fn member_that_loses_its_peers_while_syncing_is_isolated() {
    let mut cluster = filled();
    cluster.start(5);
    let map = cluster.map(5);
    cluster.until(secs(5), |_| !map.keys("").is_empty());
    cluster.split(5);
    assert_eq!(cluster.synced(5), Err(Error::Isolated));
}

#[test]
fn newcomers_do_not_count_each_other_as_a_source() {
    let mut cluster = filled();
    // The newcomers list the others as active, but refuse their entries.
    cluster.settings.bytes_max = 1;
    cluster.start(5);
    cluster.start(6);
    cluster.net.run_for(secs(30));
    assert_eq!(cluster.map(5).synced().now_or_never(), None);
    assert!(take_warnings().contains("size limit"));
}

#[test]
fn every_damaged_snapshot_is_refused_and_changes_nothing() {
    let mut cluster = Cluster::lan().with_members(1);
    cluster.write(0, 2);
    let snapshot = cluster.map(0).snapshot();
    let map = Cluster::lan().with_members(1).map(0);
    for index in 0..snapshot.len() {
        assert_eq!(map.restore(&snapshot[..index]), Err(Error::Damaged));
        let mut flipped = snapshot.clone();
        flipped[index] ^= 2;
        let error = if index == 0 {
            Error::Version(3)
        } else {
            Error::Damaged
        };
        assert_eq!(map.restore(&flipped), Err(error));
    }
    assert!(map.keys("").is_empty());
    assert_eq!(map.restore(&snapshot), Ok(()));
    assert_eq!(map.keys("").len(), 2);
}
