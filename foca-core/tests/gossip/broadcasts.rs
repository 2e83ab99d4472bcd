//! Custom broadcasts: validation, queueing and retransmission.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{Accepted, BroadcastError, Config, Instant, Member, Message, State, Status, Timer};
use foca_sim_network::Network;
use foca_sim_network::cluster::views_complete;
use support::fixture::{Stage, receivers};
use support::wire::{Packet, packet};
use support::{
    Cluster, Id, Policy, addr, announce, at, credulous, id, life, member, millis, node_with,
    on_both_wires, seconds, transmits,
};

/// Returns configs that transmit each update and broadcast three times.
fn configs() -> [Config; 2] {
    let config = Config::simple().with(|it| it.transmissions = 3.into());
    on_both_wires(&config.expect("valid"))
}

fn stage(config: &Config, others: u16) -> Stage {
    Stage::with_broadcasts(config, Policy::versions(), others)
}

fn broadcast(stage: &mut Stage, item: &[u8]) -> Result<Accepted, BroadcastError> {
    stage.node.broadcast(stage.now, item)
}

fn ack(stage: &mut Stage, to: u16) -> Packet<Id> {
    let said = stage.ask(to, Message::Ping { number: 9 });
    assert_eq!(said.len(), 1);
    said.into_iter().next().expect("an answer")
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
        let config = credulous(&config);
        let mut stage = Stage::new(&config, 4);
        let refused = stage.node.broadcast(stage.now, b"item");
        assert_eq!(refused, Err(BroadcastError::Malformed));
        let down = [member(4, 0, State::Down)];
        let gossip = gossip_with(&[b"one", b"two"]).members(down);
        assert_eq!(stage.tell_packet(&gossip), Ok(()));
        assert_eq!(stage.state(4), Some(State::Down));
        assert_eq!(stage.node.stats().broadcasts_malformed, 2);
        let said = stage.ask(1, Message::Ping { number: 1 });
        assert!(said[0].items.is_empty());
    }
}

/// The policy decides whether a local broadcast is queued. Empty broadcasts are rejected before it
/// runs.
/// Rule: ITEM-1
#[test]
fn policy_judges_own_broadcasts() {
    for config in configs() {
        let mut stage = stage(&config, 1);
        assert_eq!(broadcast(&mut stage, b""), Err(BroadcastError::Empty));
        assert_eq!(
            broadcast(&mut stage, &[5, 0]),
            Err(BroadcastError::Malformed)
        );
        assert_eq!(broadcast(&mut stage, &[5, 2]), Ok(Accepted::Spread));
        assert_eq!(broadcast(&mut stage, &[5, 2]), Ok(Accepted::Known));
        assert_eq!(broadcast(&mut stage, &[5, 1]), Ok(Accepted::Known));
        let asked: Vec<_> = stage.node.broadcasts().received.clone();
        assert_eq!(asked.len(), 4, "an empty item is none of its business");
        assert!(asked.iter().all(|(_, from)| from.is_none()));
    }
}

/// A broadcast replaces queued broadcasts whose key is less than or equal to its own.
/// Rule: ITEM-2
#[test]
fn newer_broadcast_replaces_older() {
    for config in configs() {
        let mut stage = stage(&config, 1);
        for item in [[5, 1], [6, 1], [5, 2]] {
            assert_eq!(broadcast(&mut stage, &item), Ok(Accepted::Spread));
        }
        let said = stage.said();
        assert_eq!(said[0].items, [vec![6, 1], vec![5, 2]]);
    }
}

/// New broadcasts from peers are forwarded, and a malformed broadcast does not affect the rest.
/// Rule: RCV-13, ITEM-1
#[test]
fn policy_judges_received_broadcasts() {
    for config in configs() {
        let mut stage = stage(&config, 4);
        let gossip = gossip_with(&[&[5, 1], &[5, 0], &[6, 1]]);
        assert_eq!(stage.tell_packet(&gossip), Ok(()));
        let from = |item: &[u8]| (item.to_vec(), Some(id(1)));
        let received = &stage.node.broadcasts().received;
        assert_eq!(*received, [from(&[5, 1]), from(&[5, 0]), from(&[6, 1])]);
        assert_eq!(stage.node.stats().broadcasts_malformed, 1);
        assert_eq!(ack(&mut stage, 2).items, [vec![5, 1], vec![6, 1]]);
        assert_eq!(stage.tell_packet(&gossip), Ok(()));
        assert_eq!(ack(&mut stage, 2).items.len(), 2);
        assert_eq!(ack(&mut stage, 2).items.len(), 2);
        assert!(
            ack(&mut stage, 2).items.is_empty(),
            "what was known was not queued"
        );
    }
}

/// Rule: ITEM-5
#[test]
fn broadcast_message_carries_no_members() {
    for config in configs() {
        let mut stage = stage(&config, 9);
        stage.node.merge(stage.now, [Member::alive(id(30))]);
        assert_eq!(broadcast(&mut stage, &[5, 1]), Ok(Accepted::Spread));
        let said = stage.said();
        let to: BTreeSet<_> = receivers(&said, |it| *it == Message::Broadcast)
            .into_iter()
            .collect();
        assert_eq!((said.len(), to.len()), (3, 3));
        for sent in said {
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
            .with(|it| it.transmissions = 2.into())
            .expect("valid");
        let mut stage = stage(&config, 9);
        assert_eq!(broadcast(&mut stage, &[5, 1]), Ok(Accepted::Spread));
        assert_eq!(stage.said().len(), 2, "three were meant to hear it");
        assert_eq!(stage.node.stats().unsendable, 0);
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
        let config = config.with(|it| {
            it.periodic_gossip = Some(gossip);
            it.probe_period = seconds(60);
            it.transmissions = 9.into();
        });
        let mut stage = stage(&config.expect("valid"), 9);
        stage.pass_in_peace(seconds(5));
        let due = stage.node.next_timer();
        assert!(due.is_some_and(|(_, timer)| timer != Timer::Gossip));
        assert_eq!(broadcast(&mut stage, &[5, 1]), Ok(Accepted::Spread));
        let (at, timer) = stage.node.next_timer().expect("a timer");
        assert_eq!(timer, Timer::Gossip);
        assert!(at <= stage.now + gossip.every);
        let said = stage.pass(gossip.every);
        assert!(said.iter().any(|it| it.header.message == Message::Gossip));
    }
}

/// A peer that the policy excludes from broadcasts still gets membership updates.
/// Rule: ITEM-4
#[test]
fn unwanted_broadcasts_are_not_sent() {
    for config in configs() {
        let mut policy = Policy::versions();
        policy.refusing.push(id(1));
        let mut stage = Stage::with_broadcasts(&config, policy, 2);
        stage.node.merge(stage.now, [Member::alive(id(30))]);
        assert_eq!(broadcast(&mut stage, &[5, 1]), Ok(Accepted::Spread));
        let said = stage.said();
        assert!(!receivers(&said, |it| *it == Message::Broadcast).contains(&1));
        let to_refusing = ack(&mut stage, 1);
        assert!(to_refusing.items.is_empty());
        assert_eq!(to_refusing.members.len(), 1);
        assert_eq!(ack(&mut stage, 2).items.len(), 1);
    }
}

/// Each broadcast is sent `transmissions` times, lowest transmit count first.
/// Rule: ITEM-4
#[test]
fn broadcast_is_sent_limited_times() {
    for config in configs() {
        let mut stage = stage(&config, 2);
        let gossip = gossip_with(&[&[1, 1]]);
        assert_eq!(stage.tell_packet(&gossip), Ok(()));
        assert_eq!(ack(&mut stage, 2).items, [vec![1, 1]]);
        assert_eq!(stage.tell_packet(&gossip_with(&[&[2, 1]])), Ok(()));
        assert_eq!(ack(&mut stage, 2).items, [vec![2, 1], vec![1, 1]]);
        assert_eq!(ack(&mut stage, 2).items, [vec![2, 1], vec![1, 1]]);
        assert_eq!(ack(&mut stage, 2).items, [vec![2, 1]]);
        assert!(ack(&mut stage, 2).items.is_empty());
    }
}

/// A broadcast that does not fit after the membership updates stays queued.
/// Rule: ITEM-4
#[test]
fn broadcast_waits_for_room() {
    for config in configs() {
        let config = config
            .with(|it| it.datagram_bytes_max = 150)
            .expect("valid");
        let mut stage = stage(&config, 2).acquainted();
        let mut item = vec![7; 80];
        item[..2].copy_from_slice(&[5, 1]);
        assert_eq!(stage.tell_packet(&gossip_with(&[&item])), Ok(()));
        stage
            .node
            .merge(stage.now, (40..48).map(|n| Member::alive(id(n))));
        for _ in 0..3 {
            let said = ack(&mut stage, 2);
            assert!(said.items.is_empty() && !said.members.is_empty());
        }
        for _ in 0..3 {
            assert_eq!(ack(&mut stage, 2).items, [item.as_slice()]);
        }
        assert!(ack(&mut stage, 2).items.is_empty());
        assert_eq!(stage.node.stats().broadcasts_unfit, 0);
    }
}

/// A small broadcast is sent ahead of an older broadcast that does not fit.
/// Rule: ITEM-4
#[test]
fn small_broadcast_overtakes_large_one() {
    for config in configs() {
        let config = config
            .with(|it| it.datagram_bytes_max = 150)
            .expect("valid");
        let mut stage = stage(&config, 2).acquainted();
        let mut large = vec![7; 80];
        large[..2].copy_from_slice(&[5, 1]);
        assert_eq!(stage.tell_packet(&gossip_with(&[&large])), Ok(()));
        assert_eq!(stage.tell_packet(&gossip_with(&[&[6, 1]])), Ok(()));
        let news = (40..45).map(|n| Member::alive(id(n)));
        stage.node.merge(stage.now, news);
        let said = ack(&mut stage, 2);
        assert_eq!(said.items, [vec![6, 1]]);
        assert_eq!(said.members.len(), 5);
    }
}

/// An oversized broadcast is rejected before the policy runs. The size limit wastes at most 16
/// bytes of a datagram.
/// Rule: ITEM-3
#[test]
fn oversized_broadcast_is_refused() {
    for config in configs() {
        let mut stage = stage(&config, 9);
        let mut refused = vec![1; config.datagram_bytes_max];
        let longest = loop {
            refused.pop();
            let before = stage.node.broadcasts().received.len();
            match broadcast(&mut stage, &refused) {
                Ok(accepted) => break accepted,
                Err(error) => assert_eq!(error, BroadcastError::TooLong),
            }
            assert_eq!(stage.node.broadcasts().received.len(), before);
            assert_eq!(stage.said(), []);
        };
        assert_eq!(longest, Accepted::Spread);
        let said = transmits(&mut stage.node, stage.now);
        assert_eq!(said.len(), 3, "the longest that is taken is sent");
        for (_, bytes) in said {
            let spare = config.datagram_bytes_max - bytes.len();
            assert!(spare <= 16, "{spare} bytes could have been used");
        }
    }
}

/// Rule: ITEM-3
#[test]
fn longest_broadcast_reaches_all() {
    for config in on_both_wires(&Config::lan()) {
        let mut network: Cluster = Network::new(3);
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
fn unfit_broadcast_is_given_up() {
    use std::net::SocketAddr;
    let peer: SocketAddr = "[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:60000"
        .parse()
        .expect("an address");
    let peer = Id {
        addr: peer,
        life: u16::MAX,
    };
    for config in configs() {
        let mut stage = stage(&config, 0);
        stage.node.restore(stage.now, [Member::alive(peer)]);
        let mut stage = stage.acquainted();
        let mut item = vec![1; config.datagram_bytes_max];
        while broadcast(&mut stage, &item) == Err(BroadcastError::TooLong) {
            item.pop();
        }
        assert_eq!(transmits(&mut stage.node, stage.now), [], "it does not fit");
        let ping = packet(peer, id(0), Message::Ping { number: 1 });
        for _ in 0..3 {
            assert_eq!(stage.tell_packet(&ping), Ok(()));
            let sent = transmits(&mut stage.node, stage.now);
            assert!(sent[0].1.len() < 100, "it went without the item");
        }
        assert_eq!(stage.node.stats().broadcasts_unfit, 3);
        stage.node.restore(stage.now, [Member::alive(id(1))]);
        let mut stage = stage.acquainted();
        assert!(ack(&mut stage, 1).items.is_empty(), "it was given up");
    }
}

/// Rule: ITEM-6
#[test]
fn full_queue_drops_most_sent_broadcast() {
    for config in configs() {
        let config = config.with(|it| it.broadcasts_max = 3).expect("valid");
        let mut stage = stage(&config, 2);
        assert_eq!(stage.tell_packet(&gossip_with(&[&[1, 1]])), Ok(()));
        ack(&mut stage, 2);
        let more = gossip_with(&[&[2, 1], &[3, 1], &[4, 1]]);
        assert_eq!(stage.tell_packet(&more), Ok(()));
        assert_eq!(stage.node.stats().broadcasts_dropped, 1);
        let items = ack(&mut stage, 2).items;
        assert_eq!(items, [vec![2, 1], vec![3, 1], vec![4, 1]]);
    }
}

/// Broadcasts are ignored if an update in the same datagram makes the node defunct.
/// Rule: ID-12
#[test]
fn defunct_node_takes_no_broadcasts() {
    let config = Config::simple().foca2();
    let mut stage = stage(&config, 2);
    let last = life(0, u16::MAX);
    assert_eq!(stage.node.set_identity(stage.now, last), Ok(()));
    let suspicion = Member {
        id: last,
        incarnation: 65_535,
        state: State::Suspect,
    };
    let gossip = packet(id(1), last, Message::Gossip).members([suspicion]);
    assert_eq!(stage.tell_packet(&gossip.items(&[&[5, 1]])), Ok(()));
    assert_eq!(stage.node.status(), Status::Defunct);
    assert!(stage.node.broadcasts().received.is_empty());
}

/// Rule: ID-12
#[test]
fn after_leave_broadcast_is_refused() {
    for config in configs() {
        let mut stage = stage(&config, 2);
        stage.node.leave(stage.now);
        assert_eq!(broadcast(&mut stage, &[5, 1]), Err(BroadcastError::Stopped));
        assert!(stage.node.broadcasts().received.is_empty());
    }
}

/// Rule: ITEM-4
#[test]
fn small_buffer_keeps_broadcast() {
    for config in configs() {
        let mut stage = stage(&config, 1);
        assert_eq!(
            stage.tell_packet(&gossip_with(&[&[5, 1, 7, 7, 7, 7]])),
            Ok(())
        );
        assert_eq!(stage.tell(1, Message::Ping { number: 9 }), Ok(()));
        let mut out = [0; 44];
        let len = stage
            .node
            .poll_transmit(Instant::ZERO, &mut out)
            .map(|it| it.len)
            .expect("an answer that fits without the item");
        assert!(len <= 44);
        assert_eq!(ack(&mut stage, 1).items.len(), 1);
    }
}
