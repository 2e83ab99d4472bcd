// SPDX-License-Identifier: CC0-1.0
//! The rate limit protects the failure detector and the application's queries.

use crate::cluster::{Cluster, addr, link, secs, take_warnings};

fn bytes_sent(cluster: &Cluster) -> u64 {
    let stats = cluster.net.node_stats(&addr(0)).expect("it runs");
    stats.bytes_sent + 28 * stats.datagrams_sent
}

fn assert_harmless(mut cluster: Cluster) {
    let (_, failed_percent) = cluster.complete_beside_queries();
    assert_eq!(cluster.downs.get(), 0);
    assert!(failed_percent <= 2.0, "{failed_percent} % failed");
}

#[test]
fn burst_is_harmless_at_64_kbit() {
    let mut cluster = Cluster::on_uplinks(1, 5, 64);
    cluster.write(0, 500);
    assert_harmless(cluster);
    assert_eq!(take_warnings(), "");
}

#[test]
fn burst_is_harmless_among_30_members_at_1_mbit() {
    let mut cluster = Cluster::on_uplinks(1, 30, 1_000);
    cluster.write(0, 500);
    assert_harmless(cluster);
    assert_eq!(take_warnings(), "");
}

#[test]
fn default_rate_causes_no_false_down_among_30_members_at_1_mbit() {
    let rate = shared_map::DEFAULT_BYTES_PER_SECOND;
    let mut cluster = Cluster::on_uplinks_with_rate(1, 30, 1_000, rate);
    cluster.write(0, 500);
    cluster.complete_beside_queries();
    assert_eq!(cluster.downs.get(), 0);
}

#[test]
fn slow_member_acknowledges_fast_peers_within_its_rate() {
    let mut cluster = Cluster::on_uplinks(1, 1, 64);
    cluster.rate = shared_map::DEFAULT_BYTES_PER_SECOND;
    for host in 1..5 {
        cluster.net.set_access(&addr(host), Default::default());
        cluster.start(host);
    }
    cluster.net.run_for(secs(20));
    (1..5).for_each(|host| cluster.write(host, 500));
    assert_harmless(cluster);
}

#[test]
fn retransmissions_count_towards_the_rate() {
    // At this round trip, foca sends each part twice.
    let mut cluster = Cluster::new(1, link(0, 300));
    cluster.rate = 50_000;
    let mut cluster = cluster.with_members(4);
    cluster.write(0, 500);
    let before = bytes_sent(&cluster);
    cluster.net.run_for(secs(10));
    let rate = (bytes_sent(&cluster) - before) / 10;
    assert!((30_000..=50_000).contains(&rate), "{rate}");
}

#[test]
fn rate_bounds_the_traffic_to_all_peers_together() {
    let mut cluster = Cluster::lan();
    cluster.rate = 100_000;
    let mut cluster = cluster.with_members(8);
    (0..8).for_each(|host| cluster.write(host, 200));
    for _ in 0..4 {
        let before = bytes_sent(&cluster);
        cluster.net.run_for(secs(1));
        let bytes = bytes_sent(&cluster) - before;
        assert!((60_000..=100_000).contains(&bytes), "{bytes}");
    }
}
