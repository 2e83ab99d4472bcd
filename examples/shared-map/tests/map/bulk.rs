// SPDX-License-Identifier: CC0-1.0
//! A newcomer is filled within seconds.

use foca_sim::Link;

use crate::cluster::{Cluster, link, secs};

/// Returns the seconds until a newcomer is synced with 10,000 entries.
fn seconds_to_fill(seed: u64, link: Link) -> f64 {
    let mut cluster = Cluster::new(seed, link).with_members(1);
    cluster.write(0, 10_000);

    let start = cluster.net.now();
    cluster.start(1);
    assert_eq!(cluster.synced(1), Ok(()));
    assert!(cluster.is_complete());
    cluster.net.now().duration_since(start).as_secs_f64()
}

#[test]
fn distant_newcomer() {
    let seconds = seconds_to_fill(1, link(0, 100));
    assert!(seconds <= 3.5, "{seconds}");
}

#[test]
fn newcomer_on_a_lossy_link() {
    // The unluckiest part decides a run, so the limits are for the median.
    for (loss_percent, median_max) in [(1, 2.0), (10, 16.0)] {
        let mut seconds = [1, 2, 3].map(|seed| seconds_to_fill(seed, link(loss_percent, 0)));
        seconds.sort_by(f64::total_cmp);
        println!("{loss_percent} % loss: {seconds:?}");
        assert!(seconds[1] <= median_max);
    }
}

#[test]
fn newcomer_at_30_percent_loss() {
    let mut cluster = Cluster::new(1, link(30, 0)).with_members(1);
    cluster.write(0, 10_000);
    cluster.start(1);
    let time = cluster.until(secs(900), Cluster::is_complete);
    println!("30 % loss: {time:?}");
}
