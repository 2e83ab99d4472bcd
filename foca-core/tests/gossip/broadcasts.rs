//! Custom broadcasts: validation, queueing and retransmission.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{Accepted, BroadcastError, Config, Instant, Member, Message, State, Status, Timer};
use foca_sim_network::Network;
use foca_sim_network::cluster::views_complete;
use support::fixture::{Fixture, receivers};
use support::wire::{Packet, packet};
use support::{
    Cluster, Id, Policy, addr, announce, at, id, id_gen, member, millis, node_with, on_both_wires,
    salted, seconds, transmits, without_down_grace,
};

/// Returns configs that transmit each update and broadcast three times.
fn configs() -> [Config; 2] {
    let config = Config::simple().with(|settings| settings.transmissions = 3.into());
    on_both_wires(&config.expect("valid config"))
}

fn fixture(config: &Config, others: u16) -> Fixture {
    Fixture::with_broadcasts(config, Policy::versions(), others)
}

fn broadcast(fixture: &mut Fixture, item: &[u8]) -> Result<Accepted, BroadcastError> {
    fixture.node.broadcast(fixture.now, item)
}

fn ack(fixture: &mut Fixture, to: u16) -> Packet<Id> {
    let sent = fixture.exchange(to, Message::Ping { number: 9 });
    assert_eq!(sent.len(), 1);
    sent.into_iter().next().expect("response")
}

fn gossip_with(items: &[&[u8]]) -> Packet<Id> {
    packet(id(1), id(0), Message::Gossip).items(items)
}

/// `NoBroadcasts` treats every broadcast as malformed, but the rest of the datagram is still
/// applied.
/// Rule: ITEM-1
#[test]
fn without_policy_all_are_malformed() {
    for config in configs() {
        let config = without_down_grace(&config);
        let mut fixture = Fixture::new(&config, 4);
        let rejected = fixture.node.broadcast(fixture.now, b"item");
        assert_eq!(rejected, Err(BroadcastError::Malformed));
        let down = [member(4, 0, State::Down)];
        let gossip = gossip_with(&[b"one", b"two"]).members(down);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        assert_eq!(fixture.state(4), Some(State::Down));
        assert_eq!(fixture.node.stats().broadcasts_malformed, 2);
        let sent = fixture.exchange(1, Message::Ping { number: 1 });
        assert!(sent[0].items.is_empty());
    }
}

/// The policy decides whether a local broadcast is queued. Empty broadcasts are rejected before it
/// runs.
/// Rule: ITEM-1
#[test]
fn policy_validates_local_broadcasts() {
    for config in configs() {
        let mut fixture = fixture(&config, 1);
        assert_eq!(broadcast(&mut fixture, b""), Err(BroadcastError::Empty));
        assert_eq!(
            broadcast(&mut fixture, &[5, 0]),
            Err(BroadcastError::Malformed)
        );
        assert_eq!(broadcast(&mut fixture, &[5, 2]), Ok(Accepted::Spread));
        assert_eq!(broadcast(&mut fixture, &[5, 2]), Ok(Accepted::Known));
        assert_eq!(broadcast(&mut fixture, &[5, 1]), Ok(Accepted::Known));
        let received: Vec<_> = fixture.node.broadcasts().received.clone();
        assert_eq!(
            received.len(),
            4,
            "policy should not see the empty broadcast"
        );
        assert!(received.iter().all(|(_, from)| from.is_none()));
    }
}

/// Rule: ITEM-2
#[test]
fn suppressed_broadcasts_are_counted() {
    for (policy, suppressed) in [(Policy::ordered(), 2), (Policy::versions(), 0)] {
        let mut fixture = Fixture::with_broadcasts(&Config::simple(), policy, 1);
        for item in [[6, 1], [5, 1]] {
            broadcast(&mut fixture, &item).expect("a valid broadcast");
        }
        assert_eq!(fixture.deliver_packet(&gossip_with(&[&[4, 1]])), Ok(()));
        assert_eq!(fixture.node.stats().broadcasts_suppressed, suppressed);
    }
}

/// A broadcast replaces queued broadcasts whose key is less than or equal to its own.
/// Rule: ITEM-2
#[test]
fn newer_broadcast_replaces_older() {
    for config in configs() {
        let mut fixture = fixture(&config, 1);
        for item in [[5, 1], [6, 1], [5, 2]] {
            assert_eq!(broadcast(&mut fixture, &item), Ok(Accepted::Spread));
        }
        let sent = fixture.drain_sent();
        assert_eq!(sent[0].items, [vec![6, 1], vec![5, 2]]);
    }
}

/// New broadcasts from peers are forwarded, and a malformed broadcast does not affect the rest.
/// Rule: RCV-13, ITEM-1
#[test]
fn policy_validates_received_broadcasts() {
    for config in configs() {
        let mut fixture = fixture(&config, 4);
        let gossip = gossip_with(&[&[5, 1], &[5, 0], &[6, 1]]);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        let from = |item: &[u8]| (item.to_vec(), Some(id(1)));
        let received = &fixture.node.broadcasts().received;
        assert_eq!(*received, [from(&[5, 1]), from(&[5, 0]), from(&[6, 1])]);
        assert_eq!(fixture.node.stats().broadcasts_malformed, 1);
        assert_eq!(ack(&mut fixture, 2).items, [vec![5, 1], vec![6, 1]]);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        assert_eq!(ack(&mut fixture, 2).items.len(), 2);
        assert_eq!(ack(&mut fixture, 2).items.len(), 2);
        assert!(
            ack(&mut fixture, 2).items.is_empty(),
            "known broadcast should not be requeued"
        );
    }
}

/// Rule: ITEM-5
#[test]
fn broadcast_message_carries_no_members() {
    for config in configs() {
        let mut fixture = fixture(&config, 9);
        fixture.node.merge(fixture.now, [Member::alive(id(30))]);
        assert_eq!(broadcast(&mut fixture, &[5, 1]), Ok(Accepted::Spread));
        let packets = fixture.drain_sent();
        let to: BTreeSet<_> = receivers(&packets, |message| *message == Message::Broadcast)
            .into_iter()
            .collect();
        assert_eq!((packets.len(), to.len()), (3, 3));
        for sent in packets {
            assert_eq!(sent.items, [vec![5, 1]]);
            assert!(sent.members.is_empty());
        }
    }
}

/// With two transmissions and three recipients, no empty third `Broadcast` is sent.
/// Rule: ITEM-5
#[test]
fn sending_stops_when_queue_is_empty() {
    for config in configs() {
        let config = config
            .with(|settings| settings.transmissions = 2.into())
            .expect("valid config");
        let mut fixture = fixture(&config, 9);
        assert_eq!(broadcast(&mut fixture, &[5, 1]), Ok(Accepted::Spread));
        assert_eq!(
            fixture.drain_sent().len(),
            2,
            "third datagram would be empty"
        );
        assert_eq!(fixture.node.stats().unsendable, 0);
    }
}

/// A local broadcast restarts the idle gossip timer.
/// Rule: TASK-1
#[test]
fn own_broadcast_schedules_gossip() {
    for config in configs() {
        let gossip = foca_core::Periodic {
            every: millis(200),
            members: 2,
        };
        let config = config.with(|settings| {
            settings.periodic_gossip = Some(gossip);
            settings.probe_period = seconds(60);
            settings.transmissions = 9.into();
        });
        let mut fixture = fixture(&config.expect("valid config"), 9);
        fixture.advance_acking(seconds(5));
        let due = fixture.node.next_timer();
        assert!(due.is_some_and(|(_, timer)| timer != Timer::Gossip));
        assert_eq!(broadcast(&mut fixture, &[5, 1]), Ok(Accepted::Spread));
        let (at, timer) = fixture.node.next_timer().expect("timer is armed");
        assert_eq!(timer, Timer::Gossip);
        assert!(at <= fixture.now + gossip.every);
        let sent = fixture.advance(gossip.every);
        assert!(
            sent.iter()
                .any(|packet| packet.header.message == Message::Gossip)
        );
    }
}

/// A peer that the policy excludes from broadcasts still gets membership updates.
/// Rule: ITEM-4
#[test]
fn unwanted_broadcasts_are_not_sent() {
    for config in configs() {
        let mut policy = Policy::versions();
        policy.opted_out.push(id(1));
        let mut fixture = Fixture::with_broadcasts(&config, policy, 2);
        fixture.node.merge(fixture.now, [Member::alive(id(30))]);
        assert_eq!(broadcast(&mut fixture, &[5, 1]), Ok(Accepted::Spread));
        let sent = fixture.drain_sent();
        assert!(!receivers(&sent, |message| *message == Message::Broadcast).contains(&1));
        let to_opted_out = ack(&mut fixture, 1);
        assert!(to_opted_out.items.is_empty());
        assert_eq!(to_opted_out.members.len(), 1);
        assert_eq!(ack(&mut fixture, 2).items.len(), 1);
    }
}

/// Each broadcast is sent `transmissions` times, lowest transmit count first.
/// Rule: ITEM-4
#[test]
fn broadcast_is_sent_limited_times() {
    for config in configs() {
        let mut fixture = fixture(&config, 2);
        let gossip = gossip_with(&[&[1, 1]]);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        assert_eq!(ack(&mut fixture, 2).items, [vec![1, 1]]);
        assert_eq!(fixture.deliver_packet(&gossip_with(&[&[2, 1]])), Ok(()));
        assert_eq!(ack(&mut fixture, 2).items, [vec![2, 1], vec![1, 1]]);
        assert_eq!(ack(&mut fixture, 2).items, [vec![2, 1], vec![1, 1]]);
        assert_eq!(ack(&mut fixture, 2).items, [vec![2, 1]]);
        assert!(ack(&mut fixture, 2).items.is_empty());
    }
}

/// A broadcast that does not fit after the membership updates stays queued.
/// Rule: ITEM-4
#[test]
fn broadcast_waits_for_room() {
    for config in configs() {
        let config = config
            .with(|settings| settings.datagram_bytes_max = 150)
            .expect("valid config");
        let mut fixture = fixture(&config, 2).with_verified_peers();
        let mut item = vec![7; 80];
        item[..2].copy_from_slice(&[5, 1]);
        assert_eq!(fixture.deliver_packet(&gossip_with(&[&item])), Ok(()));
        fixture
            .node
            .merge(fixture.now, (40..48).map(|n| Member::alive(id(n))));
        for _ in 0..3 {
            let sent = ack(&mut fixture, 2);
            assert!(sent.items.is_empty() && !sent.members.is_empty());
        }
        for _ in 0..3 {
            assert_eq!(ack(&mut fixture, 2).items, [item.as_slice()]);
        }
        assert!(ack(&mut fixture, 2).items.is_empty());
        assert_eq!(fixture.node.stats().broadcasts_unfit, 0);
    }
}

/// A small broadcast is sent ahead of an older broadcast that does not fit.
/// Rule: ITEM-4
#[test]
fn small_broadcast_overtakes_large_one() {
    for config in configs() {
        let config = config
            .with(|settings| settings.datagram_bytes_max = 150)
            .expect("valid config");
        let mut fixture = fixture(&config, 2).with_verified_peers();
        let mut large = vec![7; 80];
        large[..2].copy_from_slice(&[5, 1]);
        assert_eq!(fixture.deliver_packet(&gossip_with(&[&large])), Ok(()));
        assert_eq!(fixture.deliver_packet(&gossip_with(&[&[6, 1]])), Ok(()));
        let updates = (40..45).map(|n| Member::alive(id(n)));
        fixture.node.merge(fixture.now, updates);
        let sent = ack(&mut fixture, 2);
        assert_eq!(sent.items, [vec![6, 1]]);
        assert_eq!(sent.members.len(), 5);
    }
}

/// An oversized broadcast is rejected before the policy runs. The size limit wastes at most 16
/// bytes of a datagram.
/// Rule: ITEM-3
#[test]
fn oversized_broadcast_is_rejected() {
    for config in configs() {
        let mut fixture = fixture(&config, 9);
        let mut rejected = vec![1; config.datagram_bytes_max];
        let longest = loop {
            rejected.pop();
            let before = fixture.node.broadcasts().received.len();
            match broadcast(&mut fixture, &rejected) {
                Ok(accepted) => break accepted,
                Err(error) => assert_eq!(error, BroadcastError::TooLong),
            }
            assert_eq!(fixture.node.broadcasts().received.len(), before);
            assert_eq!(fixture.drain_sent(), []);
        };
        assert_eq!(longest, Accepted::Spread);
        let sent = transmits(&mut fixture.node, fixture.now);
        assert_eq!(sent.len(), 3, "largest accepted broadcast should be sent");
        for (_, bytes) in sent {
            let spare = config.datagram_bytes_max - bytes.len();
            assert!(spare <= 16, "{spare} bytes unused");
        }
    }
}

/// Rule: ITEM-3
#[test]
fn largest_broadcast_reaches_all_members() {
    // With the default number of transmissions, gossip sometimes misses a member.
    let config = Config::lan().with(|settings| settings.transmissions = 30.into());
    for config in on_both_wires(&config.expect("valid config")) {
        let mut network: Cluster = Network::new(salted(3));
        for n in 0..8 {
            let node = node_with(id(n), config.clone(), Policy::versions(), n.into());
            network.insert(addr(n), node);
        }
        (1..8).for_each(|n| announce(&mut network, n, 0));
        assert!(network.run_until_condition(at(60), views_complete));
        network.run_for(seconds(10));
        let mut item = vec![1; config.datagram_bytes_max];
        let too_long = Some(Err(BroadcastError::TooLong));
        while network.with(&addr(0), |node, now| node.broadcast(now, &item)) == too_long {
            item.pop();
        }
        network.run_for(seconds(30));
        for (at, node) in network.machines() {
            assert_eq!(
                node.broadcasts().latest.get(&1),
                Some(&1),
                "{at} on {:?}",
                config.wire
            );
        }
    }
}

/// A broadcast that does not fit beside a peer's long identity is dropped after `transmissions`
/// attempts.
/// Rule: ITEM-3
#[test]
fn unsendable_broadcast_is_dropped() {
    use std::net::SocketAddr;
    let peer: SocketAddr = "[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:60000"
        .parse()
        .expect("valid address");
    let peer = Id {
        addr: peer,
        generation: u16::MAX,
    };
    for config in configs() {
        let mut fixture = fixture(&config, 0);
        fixture.node.restore(fixture.now, [Member::alive(peer)]);
        let mut fixture = fixture.with_verified_peers();
        let mut item = vec![1; config.datagram_bytes_max];
        while broadcast(&mut fixture, &item) == Err(BroadcastError::TooLong) {
            item.pop();
        }
        assert_eq!(
            transmits(&mut fixture.node, fixture.now),
            [],
            "broadcast should not fit"
        );
        let ping = packet(peer, id(0), Message::Ping { number: 1 });
        for _ in 0..3 {
            assert_eq!(fixture.deliver_packet(&ping), Ok(()));
            let sent = transmits(&mut fixture.node, fixture.now);
            assert!(sent[0].1.len() < 100, "ack should omit the broadcast");
        }
        assert_eq!(fixture.node.stats().broadcasts_unfit, 3);
        fixture.node.restore(fixture.now, [Member::alive(id(1))]);
        let mut fixture = fixture.with_verified_peers();
        assert!(
            ack(&mut fixture, 1).items.is_empty(),
            "broadcast should have been dropped"
        );
    }
}

/// Rule: ITEM-6
#[test]
fn full_queue_drops_most_sent_broadcast() {
    for config in configs() {
        let config = config
            .with(|settings| settings.broadcasts_max = 3)
            .expect("valid config");
        let mut fixture = fixture(&config, 2);
        assert_eq!(fixture.deliver_packet(&gossip_with(&[&[1, 1]])), Ok(()));
        ack(&mut fixture, 2);
        let more = gossip_with(&[&[2, 1], &[3, 1], &[4, 1]]);
        assert_eq!(fixture.deliver_packet(&more), Ok(()));
        assert_eq!(fixture.node.stats().broadcasts_dropped, 1);
        let items = ack(&mut fixture, 2).items;
        assert_eq!(items, [vec![2, 1], vec![3, 1], vec![4, 1]]);
    }
}

/// Broadcasts are ignored if an update in the same datagram makes the node defunct.
/// Rule: ID-12
#[test]
fn defunct_node_ignores_broadcasts() {
    let config = Config::simple().foca2();
    let mut fixture = fixture(&config, 2);
    let last = id_gen(0, u16::MAX);
    assert_eq!(fixture.node.set_identity(fixture.now, last), Ok(()));
    let suspicion = Member {
        id: last,
        incarnation: 65_535,
        state: State::Suspect,
    };
    let gossip = packet(id(1), last, Message::Gossip).members([suspicion]);
    assert_eq!(fixture.deliver_packet(&gossip.items(&[&[5, 1]])), Ok(()));
    assert_eq!(fixture.node.status(), Status::Defunct);
    assert!(fixture.node.broadcasts().received.is_empty());
}

/// Rule: ID-12
#[test]
fn broadcast_after_leave_is_rejected() {
    for config in configs() {
        let mut fixture = fixture(&config, 2);
        fixture.node.leave(fixture.now);
        assert_eq!(
            broadcast(&mut fixture, &[5, 1]),
            Err(BroadcastError::Stopped)
        );
        assert!(fixture.node.broadcasts().received.is_empty());
    }
}

/// Rule: ITEM-4
#[test]
fn small_buffer_keeps_broadcast() {
    for config in configs() {
        let mut fixture = fixture(&config, 1);
        assert_eq!(
            fixture.deliver_packet(&gossip_with(&[&[5, 1, 7, 7, 7, 7]])),
            Ok(())
        );
        assert_eq!(fixture.deliver(1, Message::Ping { number: 9 }), Ok(()));
        let mut out = [0; 44];
        let len = fixture
            .node
            .poll_transmit(Instant::ZERO, &mut out)
            .map(|transmit| transmit.len)
            .expect("ack fits without the broadcast");
        assert!(len <= 44);
        assert_eq!(ack(&mut fixture, 1).items.len(), 1);
    }
}
