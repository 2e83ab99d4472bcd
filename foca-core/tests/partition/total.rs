//! Recovery after every node was cut off from every other.

use crate::support;

use std::net::SocketAddr;

use foca_codec::PostcardCodec;
use foca_core::{Codec, Config, Event, Identity, Status};
use foca_sim_network::cluster::views_complete;
use support::{addr, events, form_cluster, id, node, on_both_wires, seconds};

/// Isolates every node for two minutes, and asserts that the cluster heals within four times
/// `lonely_retry_max`.
fn isolated_and_healed<I>(members: u16, config: &Config, seed: u64, name: fn(u16) -> I)
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    let scenario = format!("{members} members, seed {seed}, {:?}", config.wire);
    let mut network = form_cluster(members, config, seed, name);
    network.partition(|_, _| true);
    network.run_for(seconds(120));
    for (_, node) in network.machines() {
        assert_eq!(node.status(), Status::Alone, "{scenario}");
        assert!(node.poll_timeout().is_some(), "{scenario}: no rejoin timer");
    }
    network.heal();
    let deadline = network.now() + config.lonely_retry_max * 4;
    let healed = network.run_until_condition(deadline, views_complete);
    assert!(healed, "{scenario}");
    network.run_for(seconds(120));
    assert!(views_complete(&network), "{scenario}: views diverged again");
    for n in 0..members {
        let reported = events(&mut network, n);
        assert!(!reported.contains(&Event::Defunct), "{scenario}");
        let alone = reported
            .iter()
            .filter(|event| **event == Event::Alone)
            .count();
        let joined = reported
            .iter()
            .filter(|event| **event == Event::Joined)
            .count();
        assert_eq!(alone, joined, "{scenario}: {reported:?}");
    }
}

/// Clusters of 2, 3 and 5 renewable identities heal after two minutes of total isolation.
/// Rule: TASK-5
#[test]
fn renewable_identities_heal() {
    for config in on_both_wires(&Config::lan()) {
        for members in [2, 3, 5] {
            (0..8).for_each(|seed| isolated_and_healed(members, &config, seed, id));
        }
    }
}

/// Rule: TASK-5
#[test]
fn plain_addresses_heal() {
    for config in on_both_wires(&Config::lan()) {
        for members in [2, 3, 5] {
            (0..8).for_each(|seed| isolated_and_healed(members, &config, seed, addr));
        }
    }
}

/// Rule: TASK-5
#[test]
fn isolation_of_32_members_heals() {
    for config in on_both_wires(&Config::lan()) {
        isolated_and_healed(32, &config, 1, id);
    }
}

/// Rule: TASK-5
#[test]
fn rejoin_resets_backoff() {
    let config = Config::lan();
    let mut network = form_cluster(2, &config, 9, id);
    network.remove(&addr(1));
    network.run_for(seconds(3 * 3_600));
    let back = network.with(&addr(0), |node, now| {
        node.leave(now);
        node.set_identity(now, support::id_gen(0, 1))
    });
    assert_eq!(back, Some(Ok(())));
    let before = network.stats().datagrams_sent;
    network.run_for(config.lonely_retry_min);
    assert!(network.stats().datagrams_sent > before);
}

/// An isolated node keeps announcing at a bounded rate, and finds a peer that returns hours later.
/// Rule: TASK-5
#[test]
fn isolated_node_keeps_retrying() {
    for config in on_both_wires(&Config::lan()) {
        let mut network = form_cluster(2, &config, 9, id);
        network.remove(&addr(1));
        network.run_for(seconds(3 * 3_600));
        let before = network.stats().datagrams_sent;
        network.run_for(seconds(600));
        let attempts = network.stats().datagrams_sent - before;
        // With jitter, each delay is between half of `lonely_retry_max` and all of it.
        let min = 600 / config.lonely_retry_max.as_secs();
        let expected = min..=min * 2;
        assert!(expected.contains(&attempts), "{attempts} in ten minutes");
        let later = support::id_gen(1, 1);
        network.insert(addr(1), node(later, config.clone(), 77));
        let deadline = network.now() + config.lonely_retry_max * 2;
        assert!(network.run_until_condition(deadline, views_complete));
    }
}
