//! Delivery of custom broadcasts across both implementations.

use foca_core::Config;
use foca_sim_network::Link;

use crate::support::cluster::{Cluster, Configs, MIXED, assert_no_errors};
use crate::support::identity::addr;
use crate::support::peer::Implementation;
use crate::support::published_2::lan;
use crate::support::{millis, seconds};

/// The indices of one node of each implementation.
const BOTH: [u8; 2] = [4, 3];

fn all_have(network: &Cluster, items: &[&[u8]]) -> bool {
    network.machines().all(|(_, peer)| {
        items
            .iter()
            .all(|item| peer.store().item(item[0]).as_deref() == Some(*item))
    })
}

#[test]
fn broadcasts_reach_both_implementations() {
    let long = [vec![b'L', 1], vec![0xF0; 900]].concat();
    let items: [&[u8]; 4] = [b"S\x01", b"M\x01 middling", &long, b"Z\x01\0\0\0"];
    for seed in 0..5 {
        for from in BOTH {
            let mut network = Configs::steady().formed(&MIXED, seed);
            for item in items {
                network.with(&addr(from), |peer, now| peer.broadcast(now, item));
            }
            assert!(!all_have(&network, &items));
            let since = network.now();
            let received = network
                .run_until_condition(since + seconds(10), |network| all_have(network, &items));
            assert!(received, "seed {seed} from {from}");
            network.run_for(seconds(20));
            assert_no_errors(&network);
        }
    }
}

#[test]
fn newer_broadcast_replaces_the_older() {
    for seed in 0..5 {
        let mut network = Configs::steady().formed(&MIXED, seed);
        let [ours, published] = BOTH.map(addr);
        network.with(&ours, |peer, now| peer.broadcast(now, b"A\x01 first"));
        network.run_for(seconds(5));
        network.with(&published, |peer, now| peer.broadcast(now, b"A\x02 second"));
        network.with(&ours, |peer, now| peer.broadcast(now, b"B\x01 beside it"));
        network.run_for(seconds(5));
        assert!(all_have(&network, &[b"A\x02 second", b"B\x01 beside it"]));
        network.with(&ours, |peer, now| peer.broadcast(now, b"A\x03 third"));
        network.run_for(seconds(5));
        assert!(all_have(&network, &[b"A\x03 third", b"B\x01 beside it"]));
        assert_no_errors(&network);
    }
}

/// Sends 100 broadcasts of 64 bytes from the members in turn, one every ten seconds. Returns the
/// milliseconds of each that reached all members, and the bytes beyond those of an idle cluster.
fn spread(implementation: Implementation, members: u8, loss: u32, seed: u64) -> (Vec<u128>, f64) {
    let configs = Configs {
        ours: Config::lan(),
        published: lan(members.into()),
    };
    let mut network = configs.formed(&vec![implementation; members.into()], seed);
    network.set_link(Link {
        loss_per_million: loss * 10_000,
        ..Link::default()
    });
    network.run_for(seconds(60));

    let before = network.stats().bytes_sent;
    network.run_for(seconds(1_000));
    let idle = network.stats().bytes_sent - before;

    let mut times = Vec::new();
    for key in 0..100 {
        let (item, start) = ([key; 64], network.now());
        network.with(&addr(key % members), |peer, now| peer.broadcast(now, &item));
        // The extra milliseconds vary the phase of the members' gossip rounds.
        let end = start + seconds(10) + millis(7);
        if network.run_until_condition(end, |network| all_have(network, &[&item])) {
            times.push(network.now().duration_since(start).as_millis());
        }
        network.run_until(end);
    }
    let busy = network.stats().bytes_sent - before - idle;
    (times, busy as f64 - idle as f64)
}

#[test]
#[ignore = "prints the figures of docs/PERFORMANCE.md"]
fn measure() {
    for (members, loss) in [(9, 0), (9, 5), (50, 0), (50, 5)] {
        for (implementation, name) in [
            (Implementation::Ours, "ours"),
            (Implementation::Published, "`foca` 2.0.0"),
        ] {
            let runs = (0..20).map(|seed| spread(implementation, members, loss, seed));
            let (times, bytes): (Vec<_>, Vec<_>) = runs.unzip();
            let mut times = times.concat();
            times.sort_unstable();

            let missed = 100.0 - times.len() as f64 / 20.0;
            let (median, worst) = (times[times.len() / 2], times[times.len() - 1]);
            let bytes = bytes.iter().sum::<f64>() / 2_000.0 / f64::from(members);
            println!(
                "| {members} | {loss} % | {name} | {missed:.2} % | {median} | {worst} | {bytes:.0} |"
            );
            assert!(
                implementation == Implementation::Published || loss > 0 || times.len() == 2_000
            );
        }
    }
}
