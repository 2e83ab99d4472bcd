//! Urgent updates, which are forwarded on arrival instead of in the next gossip round.

use crate::support;

use std::num::NonZeroU32;

use foca_core::{Config, Event, Member, Message, State};
use foca_sim_network::cluster::views_complete;
use support::fixture::{Fixture, receivers};
use support::wire::packet;
use support::{
    Cluster, Id, Node, addr, form_cluster, id, id_gen, member, millis, on_both_wires, seconds,
    without_down_grace,
};

/// Creates a node with peers 1 to 6, of which peer 2 is suspect.
fn with_a_suspect(config: &Config) -> Fixture {
    let mut fixture = Fixture::new(config, 6).with_verified_peers();
    let suspicion = [member(2, 0, State::Suspect)];
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &suspicion), Ok(()));
    fixture.drain_sent();
    fixture
}

/// Delivers `update` and returns the number of peers that it is forwarded to immediately.
fn forwarded(fixture: &mut Fixture, update: Member<Id>) -> usize {
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &[update]), Ok(()));
    let mut sent = fixture.drain_sent();
    // The ping of an accused member forwards nothing, and has its own limit (SUS-16).
    sent.retain(|packet| {
        packet.header.dst != update.id || !matches!(packet.header.message, Message::Ping { .. })
    });
    assert!(sent.iter().all(|packet| packet.members.contains(&update)));
    receivers(&sent, |message| *message == Message::Gossip).len()
}

/// Failures, leaves and refutations are forwarded immediately.
/// Rule: NEWS-6
#[test]
fn urgent_updates_are_forwarded_immediately() {
    let down = member(2, 0, State::Down);
    let refuted = member(2, 1, State::Alive);
    for config in on_both_wires(&without_down_grace(&Config::lan())) {
        assert_eq!(forwarded(&mut with_a_suspect(&config), down), 3);
        assert_eq!(forwarded(&mut with_a_suspect(&config), refuted), 3);
        let mut fixture = Fixture::new(&config, 6).with_verified_peers();
        assert_eq!(
            forwarded(&mut fixture, refuted),
            3,
            "refutation of an unseen suspicion is urgent too"
        );
        assert_eq!(forwarded(&mut fixture, Member::alive(id_gen(2, 1))), 3);
    }
    let mut native = with_a_suspect(&Config::lan());
    assert_eq!(forwarded(&mut native, member(2, 0, State::Left)), 3);
}

/// Rule: NEWS-6
#[test]
fn other_updates_wait() {
    for config in on_both_wires(&without_down_grace(&Config::lan())) {
        let mut fixture = Fixture::new(&config, 6).with_verified_peers();
        assert_eq!(forwarded(&mut fixture, member(9, 0, State::Down)), 0);
        assert_eq!(forwarded(&mut fixture, member(2, 0, State::Suspect)), 0);
        let down = member(2, 0, State::Down);
        assert_eq!(forwarded(&mut fixture, down), 3);
        assert_eq!(
            forwarded(&mut fixture, down),
            0,
            "duplicate should have no effect"
        );
    }
}

/// The node's own suspicion is gossiped immediately, because it starts the grace period that peers
/// require before a `Down`.
/// Rule: NEWS-6
#[test]
fn own_suspicion_is_gossiped_immediately() {
    let mut fixture = Fixture::new(&Config::lan(), 6).with_verified_peers();
    // No peer acks from here on.
    let (sent, suspect) = loop {
        let sent = fixture.step();
        if let Some(Event::MemberSuspect(suspect)) = fixture.events().first() {
            break (sent, *suspect);
        }
    };
    let gossip = sent
        .iter()
        .filter(|packet| packet.header.message == Message::Gossip)
        .filter(|packet| packet.members.iter().any(|member| member.id == suspect));
    assert_eq!(gossip.count(), 3);
}

/// With anti-entropy enabled, a join is forwarded immediately unless many members are joining.
/// Rule: NEWS-8
#[test]
fn join_is_urgent_unless_many_join() {
    let [native, foca2] = on_both_wires(&Config::lan());
    let joined = |n| Member::alive(id(n));
    let mut fixture = Fixture::new(&foca2, 6).with_verified_peers();
    assert_eq!(forwarded(&mut fixture, joined(9)), 0);
    let mut fixture = Fixture::new(&native, 6).with_verified_peers();
    assert_eq!(forwarded(&mut fixture, joined(9)), 3);
    let mut fixture = Fixture::new(&native, 6).with_verified_peers();
    let many: Vec<_> = (20..40).map(joined).collect();
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &many), Ok(()));
    fixture.drain_sent();
    assert_eq!(forwarded(&mut fixture, joined(50)), 0);
    let Carriers { gossip, others } = count_carriers(&mut fixture, &[joined(50)]);
    assert_eq!(gossip + others, 3);
}

/// All members of a running cluster usually learn of a new member within 300 ms. Gossip picks its
/// receivers at random, so it sometimes misses one.
/// Rule: NEWS-8
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn join_spreads_quickly() {
    for (members, milliseconds) in [(10, 200), (50, 300)] {
        let is_quick = |seed: &u64| {
            let config = Config::lan();
            let mut network = form_cluster(members, &config, *seed, id);
            network.run_for(seconds(20));
            network.insert(
                addr(members),
                support::node(id(members), config, 1_000 * seed + 999),
            );
            support::announce(&mut network, members, members / 2);
            network.run_until_condition(network.now() + millis(milliseconds), views_complete)
        };
        let quick = (0..20).filter(is_quick).count();
        assert!(
            quick >= 14,
            "{quick} of 20 joins reached {members} members in {milliseconds} ms"
        );
    }
}

/// The number of datagrams that carried an update, by message type.
struct Carriers {
    gossip: usize,
    others: usize,
}

/// Delivers `updates` and counts the `Gossip` datagrams and the other datagrams that carry them
/// within five seconds.
fn carriers_after_delivery(config: &Config, updates: &[Member<Id>]) -> Carriers {
    let mut fixture = Fixture::new(config, 6).with_verified_peers();
    assert_eq!(fixture.deliver_with(1, Message::Gossip, updates), Ok(()));
    count_carriers(&mut fixture, updates)
}

fn count_carriers(fixture: &mut Fixture, updates: &[Member<Id>]) -> Carriers {
    let mut sent = fixture.advance_acking(seconds(5));
    sent.retain(|packet| packet.members.iter().any(|member| updates.contains(member)));
    let all = sent.len();
    sent.retain(|packet| packet.header.message == Message::Gossip);
    Carriers {
        gossip: sent.len(),
        others: all - sent.len(),
    }
}

/// With anti-entropy enabled, gossip rounds run only for urgent updates or a backlog of more
/// than 16.
/// Rule: NEWS-7
#[test]
fn only_urgent_updates_cause_rounds() {
    let unknown: Vec<_> = (20..37).map(|n| member(n, 0, State::Down)).collect();
    let [native, foca2] = on_both_wires(&Config::lan());
    let Carriers { gossip, others } = carriers_after_delivery(&native, &unknown[..16]);
    assert_eq!(gossip, 0);
    assert!(others > 0, "updates should be piggybacked on probes");
    assert!(
        carriers_after_delivery(&native, &unknown).gossip > 0,
        "backlog should trigger gossip"
    );
    let suspicion = [member(2, 0, State::Suspect)];
    assert_eq!(
        carriers_after_delivery(&native, &suspicion).gossip,
        3,
        "expected one gossip round"
    );
    assert!(carriers_after_delivery(&foca2, &unknown[..1]).gossip > 0);
}

/// Urgent updates trigger gossip rounds even at the maximum `transmissions`.
#[test]
fn urgent_updates_always_cause_rounds() {
    let max = Config::lan().with(|settings| settings.transmissions = u8::MAX.into());
    let suspicion = [member(2, 0, State::Suspect)];
    assert!(carriers_after_delivery(&max.expect("valid config"), &suspicion).gossip > 0);
}

/// Confirming a suspicion does not trigger additional gossip rounds.
#[test]
fn confirmation_adds_no_urgent_rounds() {
    let suspicion = member(2, 0, State::Suspect);
    let mut fixture = Fixture::new(&Config::lan(), 6).with_verified_peers();
    for tag in [1, 2] {
        let gossip = packet(id(1), id(0), Message::Gossip).suspect(suspicion, tag);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
    }
    assert_eq!(fixture.node.stats().suspicions_confirmed, 1);
    assert_eq!(
        count_carriers(&mut fixture, &[suspicion]).gossip,
        3,
        "expected one gossip round"
    );
}

/// Immediate forwarding is limited to `gossip_burst_bytes_per_second`.
/// Rule: NEWS-6
#[test]
fn urgent_gossip_keeps_byte_rate() {
    let none = Config::lan().with(|settings| settings.gossip_burst_bytes_per_second = None);
    let mut fixture = with_a_suspect(&none.expect("valid config"));
    assert_eq!(forwarded(&mut fixture, member(2, 0, State::Down)), 0);

    let few = Config::lan()
        .with(|settings| settings.gossip_burst_bytes_per_second = NonZeroU32::new(100));
    let mut fixture = Fixture::new(&few.expect("valid config"), 6).with_verified_peers();
    let mut passed = 0;
    for incarnation in 1..20 {
        passed += forwarded(&mut fixture, member(2, incarnation * 2, State::Down));
        passed += forwarded(&mut fixture, member(2, incarnation * 2 + 1, State::Alive));
    }
    assert!(
        (1..=6).contains(&passed),
        "rate limit allowed {passed} datagrams"
    );
}

/// Counts the nodes that know that member 0 has left.
fn informed(network: &Cluster) -> usize {
    let holds = |node: &Node| {
        node.member(&addr(0))
            .is_some_and(|member| member.state == State::Left)
    };
    network.machines().filter(|(_, node)| holds(node)).count()
}

/// Rule: NEWS-6
#[test]
fn leave_spreads_in_a_few_hops() {
    let mut network = form_cluster(64, &Config::lan(), 3, id);
    network.with(&addr(0), |node, now| node.leave(now));
    // A hop takes at most 2 ms, whereas gossip rounds are 200 ms apart. Forwarding to three peers
    // reaches all but a fraction of e^-3 of the cluster.
    let soon = network.now() + millis(40);
    let max = |network: &Cluster| informed(network) >= 63 * 9 / 10;
    assert!(
        network.run_until_condition(soon, max),
        "{}",
        informed(&network)
    );
}
