//! Isolation detection: a node that receives nothing assumes that it is cut off, not that all its
//! peers failed.

use crate::support;

use foca_core::{Config, Event, Message, State, Status};
use support::fixture::Stage;
use support::wire::{next_ping, packet, receive, sent};
use support::{Id, Node, addr, at, both_wires, id, knowing, member, millis, seconds, told};

use State::{Alive, Down};

fn joined(config: Config) -> Node {
    knowing(config, (1..=6).map(|n| member(n, 0, Alive)))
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

fn downs(told: &[Event<Id>]) -> usize {
    let down = |event: &&Event<Id>| matches!(event, Event::MemberDown(_));
    told.iter().filter(down).count()
}

/// A node that receives nothing declares no peer down until it suspects all of them.
/// Rule: SUS-7
#[test]
fn deaf_node_declares_nobody_down() {
    for config in both_wires() {
        let mut node = joined(config);
        let (mut suspected, mut waited) = (vec![], 0);
        loop {
            assert!(step(&mut node), "sooner or later everybody is suspected");
            suspected.extend(told(&mut node));
            if !node.members().any(|member| member.state == Alive) {
                break;
            }
            assert_eq!(downs(&suspected), 0);
            waited += usize::from(suspected.len() == 5);
        }
        let expected = (1..=6).filter(|n| suspected.contains(&Event::MemberSuspect(id(*n))));
        assert_eq!(expected.count(), 6);
        assert!(waited > 0, "five were suspected for some time");
    }
}

/// After isolation ends, `Down` declarations wait for two probe periods so that refutations can
/// arrive.
/// Rule: SUS-7
#[test]
fn recovered_node_waits() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        // The first suspicion has timed out by then.
        stage.pass(config.probe_period * 2 + config.suspicion.least);
        assert_eq!(stage.tell(1, Message::Gossip), Ok(()));
        let end = config.probe_period * 2;
        stage.pass_in_peace(end - millis(1));
        assert_eq!(downs(&stage.events()), 0);
        stage.pass_in_peace(millis(1));
        assert!(downs(&stage.events()) > 0);
    }
}

/// An isolated node keeps its normal probe interval despite a bad local health score.
/// Rule: PROBE-14, SUS-7
#[test]
fn deaf_node_probes_at_usual_pace() {
    for deafness in [true, false] {
        let config = Config::simple().with(|it| it.detector.deafness = deafness);
        let mut node = joined(config.expect("valid"));
        let pings: Vec<_> = (0..6).map(|_| next_ping(&mut node).0).collect();
        assert!(node.stats().local_health > 0);
        let pause = pings[5].duration_since(pings[4]);
        assert_eq!(pause == node.config().probe_period, deafness, "{pause:?}");
    }
}

/// Repeated silence does not defer `Down` declarations again, or a node with little traffic would
/// never make any.
/// Rule: SUS-7
#[test]
fn further_silence_extends_nothing() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        stage.pass(config.probe_period * 3);
        let mut fell = 0;
        for newcomer in 10..15 {
            let alive = [member(newcomer, 0, Alive)];
            assert_eq!(stage.tell_with(9, Message::Gossip, &alive), Ok(()));
            stage.pass(config.suspicion.least);
            fell += downs(&stage.events());
        }
        assert!(fell > 0);
    }
}

/// A node that suspects all its peers declares them down and becomes `Alone`.
/// Rule: SUS-1, SUS-7
#[test]
fn node_that_suspects_all_ends_alone() {
    for config in both_wires() {
        for others in [1, 6] {
            let members = (1..=others).map(|n| member(n, 0, Alive));
            let mut node = knowing(config.clone(), members);
            while node.status() == Status::Joined {
                assert!(step(&mut node));
            }
            let told = told(&mut node);
            assert_eq!(downs(&told), usize::from(others));
            assert_eq!(told.last(), Some(&Event::Alone));
        }
        let mut stage = Stage::new(&config, 1);
        stage.pass(config.probe_period * 2);
        assert_eq!(stage.state(1), Some(State::Suspect));
        stage.pass(config.suspicion.least);
        assert_eq!(stage.state(1), Some(Down));
    }
}

/// Any received datagram ends isolation, even from a peer that does not ack probes.
/// Rule: SUS-7
#[test]
fn any_received_datagram_ends_deafness() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let end = stage.now + config.probe_period * 2 + config.suspicion.least * 2;
        // One peer gossips but never acks. The rest send nothing.
        while stage.now < end {
            stage.pass(config.suspicion.least / 3);
            assert_eq!(stage.tell(1, Message::Gossip), Ok(()));
        }
        let down = stage.node.all_members().filter(|it| it.state == Down);
        assert!(down.count() > 0);
    }
}

/// Rule: SUS-7
#[test]
fn silent_member_is_declared_down() {
    for config in both_wires() {
        let time = config.probe_period * 14 + config.suspicion.least;
        let mut node = joined(config);
        let mut fell = None;
        while fell.is_none() {
            let now = node.poll_timeout().expect("probing goes on");
            node.handle_timeout(now);
            for (_, sent) in sent(&mut node, now) {
                if let Message::Ping { number } = sent.header.message
                    && sent.header.dst != id(3)
                {
                    let ack = packet(sent.header.dst, id(0), Message::Ack { number });
                    assert_eq!(receive(&mut node, now, &ack), Ok(()));
                }
            }
            let down = node.member(&addr(3)).is_some_and(|it| it.state == Down);
            fell = down.then_some(now);
        }
        assert_eq!(downs(&told(&mut node)), 1);
        assert!(fell <= Some(at(0) + time + seconds(1)), "{fell:?}");
    }
}
