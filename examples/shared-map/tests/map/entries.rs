// SPDX-License-Identifier: CC0-1.0
//! Reads, writes, expiry and notifications in a healthy cluster.

use std::iter;

use shared_map::{ENTRY_BYTES_MAX, Error, Map, Settings};
use tokio::sync::broadcast::error::TryRecvError;

use crate::cluster::{Cluster, addr, secs, take_warnings};

#[test]
fn entries_outlive_their_writer() {
    let mut cluster = Cluster::lan().with_members(3);
    let (map, node) = cluster.at(0, |host| (host.map.clone(), host.node.clone()));
    let largest = vec![7; ENTRY_BYTES_MAX - 3];
    assert_eq!(map.insert("long", largest.clone()), Err(Error::TooLong));
    for key in ["a/1", "a/2", "a/3", "b/1"] {
        map.insert(key, largest.clone()).unwrap();
    }
    map.remove("a/2").unwrap();
    let writer = map.clone();
    let left = cluster.block_on(0, async move {
        writer.flush().await.unwrap();
        node.leave_gracefully(secs(3)).await
    });
    assert_eq!(left, Ok(()));
    assert_eq!(map.insert("late", ""), Err(Error::Stopped));
    cluster.net.kill(&addr(0));

    cluster.start(3);
    assert_eq!(cluster.synced(3), Ok(()));
    assert_eq!(cluster.map(3).keys("a/"), ["a/1", "a/3"]);
    assert_eq!(cluster.map(3).get("b/1"), Some(largest));
    assert_eq!(take_warnings(), "");
}

#[test]
fn subscribers_learn_of_writes_removals_and_expiry() {
    let mut cluster = Cluster::lan();
    cluster.settings.retention = secs(60);
    let mut cluster = cluster.with_members(3);
    let mut changes = cluster.map(1).changes();
    let mut changed = || iter::from_fn(|| changes.try_recv().ok()).collect::<Vec<_>>();
    cluster.at(0, |host| host.map.insert("remote", "")).unwrap();
    cluster.at(1, |host| host.map.insert("local", "")).unwrap();
    cluster.net.run_for(secs(1));
    assert_eq!(changed(), ["local", "remote"]);
    cluster.at(2, |host| host.map.remove("remote")).unwrap();
    cluster.net.run_for(secs(50));
    assert_eq!(changed(), ["remote"]);
    cluster.net.run_for(secs(15));
    assert_eq!(changed(), ["local", "remote"]);
    assert!(cluster.map(1).keys("").is_empty());
}

#[test]
fn removed_entry_stays_away_after_a_partition_longer_than_the_retention() {
    let mut cluster = Cluster::lan();
    cluster.settings.retention = secs(60);
    let mut cluster = cluster.with_members(3);
    cluster.at(0, |host| host.map.insert("key", "")).unwrap();
    cluster.net.run_for(secs(1));
    let snapshot = cluster.map(0).snapshot();
    cluster.split(1);
    cluster.at(1, |host| host.map.remove("key")).unwrap();
    cluster.net.run_for(secs(70));
    cluster.net.heal();
    cluster.at(2, |host| host.map.restore(&snapshot)).unwrap();
    assert_eq!(cluster.map(2).get("key"), None);
    cluster.net.run_for(secs(30));
    assert!((0..3).all(|host| cluster.map(host).get("key").is_none()));
}

#[test]
fn map_restores_its_tag() {
    let mut cluster = Cluster::lan().with_members(3);
    cluster
        .at(0, |host| host.node.set_tags([("load", "1")]))
        .unwrap();
    cluster.net.run_for(secs(1));
    cluster.write(1, 1);
    cluster.until(secs(1) / 20, Cluster::is_complete);
}

#[test]
fn changes_close_when_the_node_stops() {
    let mut cluster = Cluster::lan().with_members(2);
    let (map, node) = cluster.at(0, |host| (host.map.clone(), host.node.clone()));
    let mut changes = map.changes();
    map.insert("last", "").unwrap();
    let left = cluster.block_on(0, async move { node.leave_gracefully(secs(3)).await });
    assert_eq!(left, Ok(()));
    assert_eq!(changes.try_recv().as_deref(), Ok("last"));
    assert_eq!(changes.try_recv(), Err(TryRecvError::Closed));
    assert_eq!(map.changes().try_recv(), Err(TryRecvError::Closed));
}

#[test]
fn changes_close_when_the_task_is_dropped() {
    let mut cluster = Cluster::lan().with_members(1);
    let started = cluster.at(0, |it| Map::start(&it.large, "other", Settings::default()));
    let (map, task) = started.unwrap();
    let mut changes = map.changes();
    assert_eq!(changes.try_recv(), Err(TryRecvError::Empty));
    drop(task);
    assert_eq!(changes.try_recv(), Err(TryRecvError::Closed));
}

#[test]
fn entry_is_read_until_the_last_millisecond_of_any_retention() {
    for seconds in [2, 10 * 365 * 86_400] {
        let mut cluster = Cluster::lan();
        cluster.settings.retention = secs(seconds);
        let mut cluster = cluster.with_members(2);
        let map = cluster.map(1);
        let empty = map.snapshot();
        cluster.at(0, |host| host.map.insert("key", "")).unwrap();
        cluster.net.run_for(secs(1));

        cluster.at(1, |host| host.clock.step((seconds as i64 - 1) * 1_000));
        assert!(map.get("key").is_some() && map.keys("") == ["key"]);
        cluster.at(1, |host| host.clock.step(1));
        assert!(map.get("key").is_none() && map.keys("").is_empty());
        assert_eq!(map.snapshot(), empty);
    }
}

#[test]
fn entries_and_removals_do_not_expire_by_default() {
    let mut cluster = Cluster::lan().with_members(2);
    let map = cluster.map(0);
    map.insert("kept", "").unwrap();
    map.insert("removed", "").unwrap();
    let stale = map.snapshot();
    cluster.at(0, |host| host.map.remove("removed")).unwrap();
    cluster.net.run_for(secs(1));

    (0..2).for_each(|host| cluster.at(host, |host| host.clock.step(3_650 * 86_400_000)));
    cluster.net.run_for(secs(10));
    map.restore(&stale).unwrap();
    assert!((0..2).all(|host| cluster.map(host).keys("") == ["kept"]));
}

#[test]
fn removed_keys_do_not_fill_the_map() {
    let mut cluster = Cluster::lan();
    cluster.settings.bytes_max = 10_000;
    let mut cluster = cluster.with_members(3);
    for number in 0..500 {
        cluster.at(number % 3, |host| {
            host.map.insert(&number.to_string(), "").unwrap();
            host.map.remove(&number.to_string()).unwrap();
        });
        cluster.net.run_for(secs(1) / 100);
    }
    cluster
        .at(0, |host| host.map.insert("large", [0; 9_000]))
        .unwrap();
    cluster.net.run_for(secs(20));

    let snapshot = cluster.map(0).snapshot();
    assert!(snapshot.len() < 10_000, "old removals are dropped");
    assert!((1..3).all(|host| cluster.map(host).snapshot() == snapshot));
    assert_eq!(cluster.map(1).keys(""), ["large"]);
    assert_eq!(take_warnings(), "");
}

#[test]
fn flush_fails_until_a_peer_has_the_writes() {
    let flush = |cluster: &mut Cluster| {
        let map = cluster.map(0);
        cluster.block_on(0, async move { map.flush().await })
    };
    let mut cluster = Cluster::lan().with_members(3);
    cluster.split(1);
    assert_eq!(flush(&mut cluster), Ok(()), "nothing was written");
    cluster.write(0, 1);
    assert_eq!(flush(&mut cluster), Err(Error::Undelivered));
    cluster.net.run_for(secs(30));
    assert_eq!(
        flush(&mut cluster),
        Err(Error::Undelivered),
        "no peer is active"
    );

    cluster.net.heal();
    cluster.net.run_for(secs(30));
    assert_eq!(flush(&mut cluster), Ok(()));

    // One peer is enough.
    cluster.split(2);
    cluster.write(0, 1);
    assert_eq!(flush(&mut cluster), Ok(()));
}
