//! Urgent updates, which are forwarded on arrival instead of in the next gossip round.

use crate::support;

use std::num::NonZeroU32;

use foca_core::{Config, Event, Member, Message, State};
use foca_sim_network::cluster::views_complete;
use support::fixture::{Stage, receivers};
use support::wire::packet;
use support::{
    Cluster, Id, Node, addr, credulous, formed, id, life, member, millis, on_both_wires, seconds,
};

/// Creates a node with peers 1 to 6, of which peer 2 is suspect.
fn with_a_suspect(config: &Config) -> Stage {
    let mut stage = Stage::new(config, 6).acquainted();
    let suspicion = [member(2, 0, State::Suspect)];
    assert_eq!(stage.tell_with(1, Message::Gossip, &suspicion), Ok(()));
    stage.said();
    stage
}

/// Delivers `update` and returns the number of peers that it is forwarded to immediately.
fn passed_on(stage: &mut Stage, news: Member<Id>) -> usize {
    assert_eq!(stage.tell_with(1, Message::Gossip, &[news]), Ok(()));
    let said = stage.said();
    assert!(said.iter().all(|packet| packet.members.contains(&news)));
    receivers(&said, |message| *message == Message::Gossip).len()
}

/// Failures, leaves and refutations are forwarded immediately.
/// Rule: NEWS-6
#[test]
fn urgent_updates_go_out_at_once() {
    let down = member(2, 0, State::Down);
    let refuted = member(2, 1, State::Alive);
    for config in on_both_wires(&credulous(&Config::lan())) {
        assert_eq!(passed_on(&mut with_a_suspect(&config), down), 3);
        assert_eq!(passed_on(&mut with_a_suspect(&config), refuted), 3);
        let mut stage = Stage::new(&config, 6).acquainted();
        assert_eq!(passed_on(&mut stage, refuted), 3, "what we did not hear of");
        assert_eq!(passed_on(&mut stage, Member::alive(life(2, 1))), 3);
    }
    let mut native = with_a_suspect(&Config::lan());
    assert_eq!(passed_on(&mut native, member(2, 0, State::Left)), 3);
}

/// Rule: NEWS-6
#[test]
fn other_updates_wait() {
    for config in on_both_wires(&credulous(&Config::lan())) {
        let mut stage = Stage::new(&config, 6).acquainted();
        assert_eq!(passed_on(&mut stage, member(9, 0, State::Down)), 0);
        assert_eq!(passed_on(&mut stage, member(2, 0, State::Suspect)), 0);
        let down = member(2, 0, State::Down);
        assert_eq!(passed_on(&mut stage, down), 3);
        assert_eq!(passed_on(&mut stage, down), 0, "once");
    }
}

/// The node's own suspicion is gossiped immediately, because it starts the grace period that peers
/// require before a `Down`.
/// Rule: NEWS-6
#[test]
fn own_suspicion_goes_out_at_once() {
    let mut stage = Stage::new(&Config::lan(), 6).acquainted();
    // No peer acks from here on.
    let (said, suspect) = loop {
        let said = stage.next();
        if let Some(Event::MemberSuspect(suspect)) = stage.events().first() {
            break (said, *suspect);
        }
    };
    let told = said
        .iter()
        .filter(|it| it.header.message == Message::Gossip);
    let told = told.filter(|it| it.members.iter().any(|member| member.id == suspect));
    assert_eq!(told.count(), 3);
}

/// With anti-entropy enabled, a join is forwarded immediately unless many members are joining.
/// Rule: NEWS-8
#[test]
fn join_is_urgent_unless_many_join() {
    let [native, foca2] = on_both_wires(&Config::lan());
    let joined = |n| Member::alive(id(n));
    let mut stage = Stage::new(&foca2, 6).acquainted();
    assert_eq!(passed_on(&mut stage, joined(9)), 0);
    let mut stage = Stage::new(&native, 6).acquainted();
    assert_eq!(passed_on(&mut stage, joined(9)), 3);
    let mut stage = Stage::new(&native, 6).acquainted();
    let many: Vec<_> = (20..40).map(joined).collect();
    assert_eq!(stage.tell_with(1, Message::Gossip, &many), Ok(()));
    stage.said();
    assert_eq!(passed_on(&mut stage, joined(50)), 0);
    let (gossip, others) = told_of(&mut stage, &[joined(50)]);
    assert_eq!(gossip + others, 3);
}

/// All members of a running cluster learn of a new member within 300 ms.
/// Rule: NEWS-8
#[test]
fn all_others_soon_know_a_newcomer() {
    for (members, milliseconds) in [(10, 200), (50, 300)] {
        let config = Config::lan();
        let mut network = formed(members, &config, 3, id);
        network.run_for(seconds(20));
        network.insert(addr(members), support::node(id(members), config, 5));
        support::announce(&mut network, members, members / 2);
        let soon = network.now() + millis(milliseconds);
        assert!(
            network.run_until_condition(soon, views_complete),
            "not all of {members} within {milliseconds} ms"
        );
    }
}

/// Delivers `updates` and counts the `Gossip` datagrams and the other datagrams that carry them
/// within five seconds.
fn told_by(config: &Config, news: &[Member<Id>]) -> (usize, usize) {
    let mut stage = Stage::new(config, 6).acquainted();
    assert_eq!(stage.tell_with(1, Message::Gossip, news), Ok(()));
    told_of(&mut stage, news)
}

fn told_of(stage: &mut Stage, news: &[Member<Id>]) -> (usize, usize) {
    let mut said = stage.pass_in_peace(seconds(5));
    said.retain(|it| it.members.iter().any(|member| news.contains(member)));
    let all = said.len();
    said.retain(|it| it.header.message == Message::Gossip);
    (said.len(), all - said.len())
}

/// With anti-entropy enabled, gossip rounds run only for urgent updates or a backlog of more
/// than 16.
/// Rule: NEWS-7
#[test]
fn only_urgent_updates_cause_rounds() {
    let unknown: Vec<_> = (20..37).map(|n| member(n, 0, State::Down)).collect();
    let [native, foca2] = on_both_wires(&Config::lan());
    let (gossip, others) = told_by(&native, &unknown[..16]);
    assert_eq!(gossip, 0);
    assert!(others > 0, "it rides on probes");
    assert!(told_by(&native, &unknown).0 > 0, "too much to ride");
    let suspicion = [member(2, 0, State::Suspect)];
    assert_eq!(told_by(&native, &suspicion).0, 3, "one round");
    assert!(told_by(&foca2, &unknown[..1]).0 > 0);
}

/// Urgent updates trigger gossip rounds even at the maximum `transmissions`.
#[test]
fn urgent_updates_always_cause_rounds() {
    let most = Config::lan().with(|it| it.transmissions = u8::MAX.into());
    let suspicion = [member(2, 0, State::Suspect)];
    assert!(told_by(&most.expect("valid"), &suspicion).0 > 0);
}

/// Confirming a suspicion does not trigger additional gossip rounds.
#[test]
fn agreement_adds_no_urgent_rounds() {
    let suspicion = member(2, 0, State::Suspect);
    let mut stage = Stage::new(&Config::lan(), 6).acquainted();
    for tag in [1, 2] {
        let told = packet(id(1), id(0), Message::Gossip).suspect(suspicion, tag);
        assert_eq!(stage.tell_packet(&told), Ok(()));
    }
    assert_eq!(stage.node.stats().suspicions_confirmed, 1);
    assert_eq!(told_of(&mut stage, &[suspicion]).0, 3, "one round");
}

/// Immediate forwarding is limited to `gossip_burst_bytes_per_second`.
/// Rule: NEWS-6
#[test]
fn urgent_gossip_keeps_byte_rate() {
    let none = Config::lan().with(|it| it.gossip_burst_bytes_per_second = None);
    let mut stage = with_a_suspect(&none.expect("valid"));
    assert_eq!(passed_on(&mut stage, member(2, 0, State::Down)), 0);

    let few = Config::lan().with(|it| it.gossip_burst_bytes_per_second = NonZeroU32::new(100));
    let mut stage = Stage::new(&few.expect("valid"), 6).acquainted();
    let mut passed = 0;
    for incarnation in 1..20 {
        passed += passed_on(&mut stage, member(2, incarnation * 2, State::Down));
        passed += passed_on(&mut stage, member(2, incarnation * 2 + 1, State::Alive));
    }
    assert!((1..=6).contains(&passed), "{passed} datagrams in no time");
}

/// Counts the nodes that know that member 0 has left.
fn informed(network: &Cluster) -> usize {
    let holds = |node: &Node| {
        node.member(&addr(0))
            .is_some_and(|it| it.state == State::Left)
    };
    network.machines().filter(|(_, node)| holds(node)).count()
}

/// Rule: NEWS-6
#[test]
fn leave_spreads_in_a_few_hops() {
    let mut network = formed(64, &Config::lan(), 3, id);
    network.with(&addr(0), |node, now| node.leave(now));
    // A hop takes at most 2 ms, whereas gossip rounds are 200 ms apart. Forwarding to three peers
    // reaches all but a fraction of e^-3 of the cluster.
    let soon = network.now() + millis(40);
    let most = |network: &Cluster| informed(network) >= 63 * 9 / 10;
    assert!(
        network.run_until_condition(soon, most),
        "{}",
        informed(&network)
    );
}
