// SPDX-License-Identifier: CC0-1.0
//! Prints the README's tables, which are in virtual time.

#[path = "../tests/map/cluster.rs"]
#[expect(dead_code, reason = "the tests use more")]
mod cluster;
#[path = "../tests/map/host.rs"]
#[expect(dead_code, reason = "the tests use more")]
mod host;

use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, link, secs};
use shared_map::DEFAULT_BYTES_PER_SECOND;

const LIMIT: Duration = secs(600);

fn median_and_worst(mut times: Vec<Duration>) -> String {
    times.sort();
    let [median, worst] = [times.len() / 2, times.len() - 1].map(|i| times[i].as_secs_f64());
    let decimals = match median {
        ..0.1 => 3,
        ..1.0 => 2,
        ..10.0 => 1,
        _ => 0,
    };
    format!("{median:.decimals$} ({worst:.decimals$})")
}

fn bytes_sent(cluster: &Cluster) -> u64 {
    // Ethernet, IPv4 and UDP add 42 bytes.
    cluster.net.stats().bytes_sent + 42 * cluster.net.stats().datagrams_sent
}

fn print_row(members: usize, entries: usize, loss_percent: u32, round_trip_millis: u64) {
    let mut cluster = Cluster::new(1, link(loss_percent, round_trip_millis)).with_members(members);
    cluster.write(0, entries);
    let burst = cluster.until(LIMIT, Cluster::is_complete).as_secs_f64();
    cluster.net.run_for(secs(120));

    let before = bytes_sent(&cluster);
    cluster.net.run_for(secs(120));
    let idle = (bytes_sent(&cluster) - before) / 120 / members as u64;

    let writes = (0..15).map(|turn| {
        cluster.write(turn % 5, 1);
        cluster.until(LIMIT, Cluster::is_complete)
    });
    let writes = median_and_worst(writes.collect());

    let heals = (0..3).map(|_| {
        cluster.split(2);
        (0..20).for_each(|turn| cluster.write(turn % 5, 1));
        cluster.net.run_for(secs(30));
        cluster.net.heal();
        let time = cluster.until(LIMIT, Cluster::is_complete);
        cluster.net.run_for(secs(60));
        time
    });
    let heals = median_and_worst(heals.collect());

    let newcomers = (members..members + 3).map(|host| {
        let start = cluster.net.now();
        cluster.start(host);
        cluster.synced(host).expect("it has peers");
        assert!(cluster.is_complete());
        cluster.net.now().duration_since(start)
    });
    let newcomers = median_and_worst(newcomers.collect());

    let queries = (1..=3).map(|peer| {
        let (start, to) = (cluster.net.now(), cluster.at(peer, |it| it.node.identity()));
        let large = cluster.at(0, |host| Arc::clone(&host.large));
        let query = async move { large.query(&to, "large", &vec![1; 4 << 20], secs(30)).await };
        cluster.block_on(0, query).expect("a response");
        cluster.net.now().duration_since(start)
    });
    let queries = median_and_worst(queries.collect());

    println!(
        "| {members} | {entries} | {loss_percent} % loss, {round_trip_millis} ms | {writes} \
         | {burst:.1} | {newcomers} | {heals} | {queries} | {idle} |"
    );
}

fn main() {
    println!(
        "| members | entries | network | write | burst | newcomer | heal | query | idle B/s |"
    );
    print_row(5, 10_000, 0, 0);
    print_row(50, 10_000, 0, 0);
    print_row(5, 100_000, 0, 0);
    print_row(5, 10_000, 0, 100);
    print_row(5, 10_000, 1, 0);
    print_row(5, 10_000, 10, 0);

    println!(
        "\n| members | uplink | rate | a burst is everywhere, s | false Downs | failed queries |"
    );
    for (members, kbits, rate) in [
        (5, 64, 4_000),
        (30, 1_000, 62_500),
        (30, 1_000, DEFAULT_BYTES_PER_SECOND),
    ] {
        let mut cluster = Cluster::on_uplinks_with_rate(1, members, kbits, rate);
        cluster.write(0, 500);
        let (seconds, failed) = cluster.complete_beside_queries();
        let downs = cluster.downs.get();
        println!("| {members} | {kbits} kbit/s | {rate} | {seconds} | {downs} | {failed:.1} % |");
    }
}
