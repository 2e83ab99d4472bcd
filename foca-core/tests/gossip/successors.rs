//! The last transmissions of a custom broadcast, which go to the successors on the ring.

use crate::support;

use foca_core::{Config, Instant, Member, Message, Settings};
use foca_sim_network::Network;
use support::fixture::{Fixture, index_of};
use support::view::summary;
use support::wire::packet;
use support::{Cluster, Policy, addr, id, millis, node_with, salted, seconds};

fn lan(change: impl FnOnce(&mut Settings)) -> Config {
    Config::lan().with(change).expect("valid config")
}

/// Returns a node that has just received a custom broadcast.
fn forwarder(config: &Config, policy: Policy, others: u16) -> Fixture {
    let mut fixture = Fixture::with_broadcasts(config, policy, others);
    let gossip = packet(id(1), id(0), Message::Gossip).items(&[&[5, 1]]);
    assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
    fixture
}

/// Returns the time and the receiver of each `Broadcast` in the next 30 s.
fn broadcasts(fixture: &mut Fixture) -> Vec<(Instant, u16)> {
    let mut all = Vec::new();
    for _ in 0..3_000 {
        for packet in fixture.advance_acking(millis(10)) {
            if packet.header.message == Message::Broadcast {
                all.push((fixture.now, index_of(&packet.header.dst)));
            }
        }
    }
    all
}

/// Returns the peers of node 0, in the order in which they follow it on the ring.
fn ring(others: u16) -> Vec<u16> {
    let position = |n| summary(Config::lan().reconciliation_key, &Member::alive(id(n))).0;
    let mut peers: Vec<u16> = (1..=others).collect();
    peers.sort_by_key(|n| position(*n).wrapping_sub(position(0)));
    peers
}

/// Rule: ITEM-7
#[test]
fn no_member_is_missed_without_loss() {
    let limited = lan(|settings| settings.bytes_per_second_max = 4_000.try_into().ok());
    for (config, members) in [
        (Config::lan(), 9),
        (Config::wan(), 6),
        (Config::lan(), 30),
        (limited, 8),
    ] {
        let mut network: Cluster = Network::new(salted(3));
        for n in 0..members {
            let mut node = node_with(id(n), config.clone(), Policy::versions(), n.into());
            let peers = (0..members).filter(|peer| *peer != n);
            node.restore(Instant::ZERO, peers.map(|peer| Member::alive(id(peer))));
            network.insert(addr(n), node);
        }

        // Single broadcasts, and then a burst that fills many datagrams.
        for topic in 1..=250 {
            network.run_for(seconds((topic <= 125).into()));
            network.with(&addr(0), |node, now| node.broadcast(now, &[topic; 200]));
        }
        network.run_for(seconds(120));
        for (at, node) in network.machines() {
            assert_eq!(node.broadcasts().latest.len(), 250, "{at} of {members}");
        }
    }
}

/// Rule: ITEM-7
#[test]
fn each_successor_gets_its_copy_in_another_round() {
    for (transmissions, successors) in [(1, 0), (2, 1), (3, 1), (5, 2), (6, 3), (9, 3)] {
        let config = lan(|settings| settings.transmissions = transmissions.into());
        let sent = broadcasts(&mut forwarder(&config, Policy::versions(), 9));
        let receivers: Vec<_> = sent.iter().rev().map(|(_, to)| *to).collect();
        assert_eq!(receivers, ring(9)[..successors]);
        assert!(
            sent.is_sorted_by(|a, b| a.0 + millis(100) < b.0),
            "{sent:?}"
        );
    }
}

/// Rule: ITEM-4, ITEM-7
#[test]
fn successor_that_wants_none_is_skipped() {
    let config = lan(|settings| settings.transmissions = 2.into());
    let mut policy = Policy::versions();
    policy.opted_out.push(id(ring(9)[0]));
    let sent = broadcasts(&mut forwarder(&config, policy, 9));
    assert!(sent.iter().map(|(_, to)| *to).eq([ring(9)[1]]));
}

/// Rule: ITEM-5, ITEM-7
#[test]
fn own_broadcast_goes_out_at_once_except_to_the_first_successor() {
    for (transmissions, at_once, later) in [(1, 1, 0), (3, 2, 1), (4, 3, 1), (5, 3, 2)] {
        let config = lan(|settings| settings.transmissions = transmissions.into());
        let mut fixture = Fixture::with_broadcasts(&config, Policy::versions(), 9);
        fixture.node.broadcast(fixture.now, &[5, 1]).expect("short");
        assert_eq!(fixture.drain_sent().len(), at_once);
        assert_eq!(broadcasts(&mut fixture).len(), later);
    }
}

/// Rule: ITEM-7
#[test]
fn successors_need_the_ring_and_gossip_rounds() {
    let without_rounds = lan(|settings| settings.periodic_gossip = None);
    for config in [Config::simple(), Config::lan().foca2(), without_rounds] {
        let mut fixture = forwarder(&config, Policy::versions(), 9);
        let sent = fixture.advance_acking(seconds(60));
        assert!(
            sent.iter()
                .all(|it| it.header.message != Message::Broadcast)
        );
        let copies: usize = sent.iter().map(|packet| packet.items.len()).sum();
        assert_eq!(copies, usize::from(fixture.node.pace().transmissions));
    }
}

/// Rule: ITEM-4, ITEM-7
#[test]
fn small_outbox_or_cluster_strands_no_transmission() {
    for (transmissions, outbox_max) in (1..=8_u8).flat_map(|n| (2..=7).map(move |max| (n, max))) {
        let config = lan(|settings| {
            settings.transmissions = transmissions.into();
            settings.outbox_max = outbox_max;
        });
        for others in [1, 2, 9] {
            let sent = forwarder(&config, Policy::versions(), others).advance_acking(seconds(5));
            let copies: usize = sent.iter().map(|packet| packet.items.len()).sum();
            assert_eq!(copies, usize::from(transmissions), "{outbox_max} {others}");
        }
    }
}

/// Rule: ITEM-4, ITEM-7
#[test]
fn leave_strands_no_transmission() {
    let config = lan(|settings| settings.transmissions = 6.into());
    let mut fixture = forwarder(&config, Policy::versions(), 9);
    fixture.node.leave(fixture.now);
    let sent = [fixture.drain_sent(), fixture.advance(seconds(30))].concat();
    let copies: usize = sent.iter().map(|packet| packet.items.len()).sum();
    assert_eq!(copies, 6);
}

/// Rule: ITEM-7, SCALE-5
#[test]
fn backlog_for_successors_is_sent_at_the_burst_rate() {
    let config = lan(|settings| {
        settings.transmissions = 6.into();
        settings.gossip_burst_bytes_per_second = 120_000.try_into().ok();
    });
    let mut fixture = Fixture::with_broadcasts(&config, Policy::versions(), 9);
    for topic in 1..=200 {
        let gossip = packet(id(1), id(0), Message::Gossip).items(&[&[topic; 1_000]]);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
    }

    // Six copies of 200 kB take ten seconds.
    let sent = broadcasts(&mut fixture);
    assert_eq!(sent.len(), 600);
    let time = sent[599].0.duration_since(Instant::ZERO);
    assert!((seconds(9)..seconds(12)).contains(&time), "{time:?}");
}
