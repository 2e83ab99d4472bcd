//! Isolation detection: a node that receives nothing assumes that it is cut off, not that all its
//! peers failed.

use crate::support;

use foca_core::{Config, Event, Message, State, Status};
use support::fixture::Fixture;
use support::wire::{next_ping, packet, receive, sent};
use support::{
    Id, Node, addr, at, both_wires, drain_events, id, member, millis, node_with_members, seconds,
};

use State::{Alive, Down};

fn joined(config: Config) -> Node {
    node_with_members(config, (1..=6).map(|n| member(n, 0, Alive)))
}

/// Fires the next timer and discards the output. Returns `false` once a minute has passed.
fn step(node: &mut Node) -> bool {
    let Some(now) = node.poll_timeout().filter(|now| *now <= at(60)) else {
        return false;
    };
    node.handle_timeout(now);
    sent(node, now);
    true
}

fn downs(events: &[Event<Id>]) -> usize {
    let down = |event: &&Event<Id>| matches!(event, Event::MemberDown(_));
    events.iter().filter(down).count()
}

/// A node that receives nothing declares no peer down until it suspects all of them.
/// Rule: SUS-7
#[test]
fn isolated_node_defers_down() {
    for config in both_wires() {
        let mut node = joined(config);
        let mut suspected = vec![];
        let mut waited = 0;
        loop {
            assert!(step(&mut node), "all peers should become suspect");
            suspected.extend(drain_events(&mut node));
            if !node.members().any(|member| member.state == Alive) {
                break;
            }
            assert_eq!(downs(&suspected), 0);
            waited += usize::from(suspected.len() == 5);
        }
        let expected = (1..=6).filter(|n| suspected.contains(&Event::MemberSuspect(id(*n))));
        assert_eq!(expected.count(), 6);
        assert!(waited > 0, "expected a phase with five suspects");
    }
}

/// After isolation ends, `Down` declarations wait for two probe periods so that refutations can
/// arrive.
/// Rule: SUS-7
#[test]
fn down_is_deferred_after_isolation() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        // The first suspicion has timed out by then.
        fixture.advance(config.probe_period * 2 + config.suspicion.least);
        assert_eq!(fixture.deliver(1, Message::Gossip), Ok(()));
        let end = config.probe_period * 2;
        fixture.advance_acking(end - millis(1));
        assert_eq!(downs(&fixture.events()), 0);
        fixture.advance_acking(millis(1));
        assert!(downs(&fixture.events()) > 0);
    }
}

/// An isolated node keeps its normal probe interval despite a bad local health score.
/// Rule: PROBE-14, SUS-7
#[test]
fn isolated_node_keeps_probe_interval() {
    for deafness in [true, false] {
        let config = Config::simple().with(|settings| settings.detector.deafness = deafness);
        let mut node = joined(config.expect("valid config"));
        let pings: Vec<_> = (0..6).map(|_| next_ping(&mut node).0).collect();
        assert!(node.stats().local_health > 0);
        let interval = pings[5].duration_since(pings[4]);
        assert_eq!(
            interval == node.config().probe_period,
            deafness,
            "{interval:?}"
        );
    }
}

/// Repeated silence does not defer `Down` declarations again, or a node with little traffic would
/// never make any.
/// Rule: SUS-7
#[test]
fn repeated_silence_does_not_defer_down() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        fixture.advance(config.probe_period * 3);
        let mut declared = 0;
        for newcomer in 10..15 {
            let alive = [member(newcomer, 0, Alive)];
            assert_eq!(fixture.deliver_with(9, Message::Gossip, &alive), Ok(()));
            fixture.advance(config.suspicion.least);
            declared += downs(&fixture.events());
        }
        assert!(declared > 0);
    }
}

/// A node that suspects all its peers declares them down and becomes `Alone`.
/// Rule: SUS-1, SUS-7
#[test]
fn node_that_suspects_all_ends_alone() {
    for config in both_wires() {
        for others in [1, 6] {
            let members = (1..=others).map(|n| member(n, 0, Alive));
            let mut node = node_with_members(config.clone(), members);
            while node.status() == Status::Joined {
                assert!(step(&mut node));
            }
            let events = drain_events(&mut node);
            assert_eq!(downs(&events), usize::from(others));
            assert_eq!(events.last(), Some(&Event::Alone));
        }
        let mut fixture = Fixture::new(&config, 1);
        fixture.advance(config.probe_period * 2);
        assert_eq!(fixture.state(1), Some(State::Suspect));
        fixture.advance(config.suspicion.least);
        assert_eq!(fixture.state(1), Some(Down));
    }
}

/// Any received datagram ends isolation, even from a peer that does not ack probes.
/// Rule: SUS-7
#[test]
fn any_datagram_ends_isolation() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let end = fixture.now + config.probe_period * 2 + config.suspicion.least * 2;
        // One peer gossips but never acks. The rest send nothing.
        while fixture.now < end {
            fixture.advance(config.suspicion.least / 3);
            assert_eq!(fixture.deliver(1, Message::Gossip), Ok(()));
        }
        let down = fixture
            .node
            .all_members()
            .filter(|member| member.state == Down);
        assert!(down.count() > 0);
    }
}

/// Rule: SUS-7
#[test]
fn unresponsive_member_is_declared_down() {
    for config in both_wires() {
        let time = config.probe_period * 14 + config.suspicion.least;
        let mut node = joined(config);
        let mut declared = None;
        while declared.is_none() {
            let now = node.poll_timeout().expect("probe timer is armed");
            node.handle_timeout(now);
            for (_, sent) in sent(&mut node, now) {
                if let Message::Ping { number } = sent.header.message
                    && sent.header.dst != id(3)
                {
                    let ack = packet(sent.header.dst, id(0), Message::Ack { number });
                    assert_eq!(receive(&mut node, now, &ack), Ok(()));
                }
            }
            let down = node
                .member(&addr(3))
                .is_some_and(|member| member.state == Down);
            declared = down.then_some(now);
        }
        assert_eq!(downs(&drain_events(&mut node)), 1);
        assert!(declared <= Some(at(0) + time + seconds(1)), "{declared:?}");
    }
}
