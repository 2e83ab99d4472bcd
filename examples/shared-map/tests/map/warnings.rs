// SPDX-License-Identifier: CC0-1.0
//! Whatever can lose a write causes an error, or a throttled warning that names the cause.

use shared_map::Error;

use crate::cluster::{Cluster, secs, take_warnings};

const HOUR: i64 = 3_600_000;

fn with_retention_of_an_hour() -> Cluster {
    let mut cluster = Cluster::lan();
    cluster.settings.retention = secs(3_600);
    cluster.with_members(3)
}

#[track_caller]
fn assert_warned(texts: &[&str]) {
    let log = take_warnings();
    assert!(texts.iter().all(|text| log.contains(text)), "{log}");
}

#[test]
fn second_query_stream_is_reported_once_a_minute() {
    let mut cluster = Cluster::lan().with_members(2);
    cluster.at(0, |host| {
        let mut queries = host.node.queries();
        host.spawn(async move { while queries.next().await.is_some() {} });
    });
    cluster.net.run_for(secs(1));
    for _ in 0..100 {
        cluster.write(1, 1);
        cluster.net.run_for(secs(1));
    }
    let log = take_warnings();
    let cause = "has the map's tag but declines its queries: 10.0.0.1:7946";
    assert_eq!(log.matches(cause).count(), 2, "{log}");
}

#[test]
fn write_that_expires_at_once_is_reported_by_its_writer() {
    let mut cluster = with_retention_of_an_hour();
    cluster.at(0, |host| host.clock.step(-2 * HOUR));
    cluster.write(0, 1);
    cluster.net.run_for(secs(1) / 20);
    assert!(cluster.map(1).keys("").is_empty());
    assert_warned(&["clocks differ", "s ahead", "expired on arrival: 10.0.0.1"]);
}

#[test]
fn write_from_the_future_is_reported_and_can_be_replaced() {
    let mut cluster = with_retention_of_an_hour();
    cluster.at(0, |host| host.clock.step(2 * HOUR));
    cluster.at(0, |host| host.map.insert("key", "old")).unwrap();
    cluster.net.run_for(secs(1) / 20);
    assert_warned(&["a write is from the future: 10.0.0.1:7946", "s behind"]);
    cluster.at(1, |host| host.map.insert("key", "new")).unwrap();
    cluster.net.run_for(secs(1));
    assert_eq!(cluster.map(0).get("key").unwrap(), b"new");
}

#[test]
fn fast_clock_is_reported_and_its_replica_refills_after_the_correction() {
    let mut cluster = with_retention_of_an_hour();
    cluster.write(1, 10);
    cluster.at(0, |host| host.clock.step(2 * HOUR));
    cluster.net.run_for(secs(10));
    assert!(cluster.map(0).keys("").is_empty());
    assert_warned(&["clocks differ", "s behind"]);
    cluster.at(0, |host| host.clock.step(-2 * HOUR));
    cluster.until(secs(10), Cluster::is_complete);
}

#[test]
fn jump_of_all_clocks_is_reported() {
    let mut cluster = with_retention_of_an_hour();
    (0..3).for_each(|host| cluster.at(host, |host| host.clock.step(2 * HOUR)));
    cluster.net.run_for(secs(5));
    assert_warned(&["the wall clock has jumped: 7200 s"]);
}

#[test]
fn full_map_refuses_local_writes_and_later_those_of_peers() {
    let mut cluster = Cluster::lan();
    cluster.settings.bytes_max = 100_000;
    let mut cluster = cluster.with_members(4);
    let fill = |cluster: &mut Cluster, host| {
        let map = cluster.map(host);
        map.insert(&host.to_string(), [0; 90_000]).unwrap();
        assert_eq!(map.insert("more", [0; 10_000]), Err(Error::Full));
    };
    cluster.split(2);
    (0..4).for_each(|host| fill(&mut cluster, host));
    cluster.net.run_for(secs(1));
    assert_eq!(cluster.map(0).keys(""), ["0", "1"]);
    assert_warned(&["the map is beyond its size limit"]);
    cluster.net.heal();
    cluster.net.run_for(secs(10));
    assert_eq!(cluster.map(0).keys(""), ["0", "1"]);
    assert_warned(&["the map is at twice its size limit"]);

    // Removals are accepted, and make room for the rest.
    cluster.at(0, |host| host.map.remove("0")).unwrap();
    cluster.at(2, |host| host.map.remove("2")).unwrap();
    cluster.net.run_for(secs(30));
    assert!((0..4).all(|host| cluster.map(host).keys("") == ["1", "3"]));
}

#[test]
fn expiry_of_values_is_reported_once_a_minute_and_that_of_removals_is_not() {
    let mut cluster = Cluster::lan();
    cluster.settings.retention = secs(10);
    let mut cluster = cluster.with_members(1);
    cluster.map(0).remove("removed").unwrap();
    cluster.net.run_for(secs(20));
    assert!(!take_warnings().contains("expired"));

    cluster.map(0).insert("two\nlines", "").unwrap();
    cluster.net.run_for(secs(20));
    assert_warned(&[r#"values have expired: "two\nlines" and 0 more"#]);

    for _ in 0..100 {
        cluster.write(0, 1);
        cluster.net.run_for(secs(1));
    }
    assert_eq!(take_warnings().matches("values have expired").count(), 1);
}

#[test]
fn refused_write_is_reported_with_the_number_of_values() {
    let mut cluster = Cluster::lan();
    cluster.settings.bytes_max = 1_000;
    let mut cluster = cluster.with_members(1);
    let map = cluster.map(0);
    for key in ["a", "b", "c", "d"] {
        map.insert(key, "").unwrap();
    }
    map.remove("removed").unwrap();

    (0..3).for_each(|_| assert_eq!(map.insert("e", ""), Err(Error::Full)));
    let log = take_warnings();
    let warning = "refused a write: 4 values take 808 of 1000 bytes";
    assert_eq!(log.matches(warning).count(), 1, "{log}");
}
