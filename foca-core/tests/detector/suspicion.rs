//! Suspicion timeouts, refutation and notification of the suspect.

use crate::support;

use foca_core::{Config, Event, Instant, Member, Message, State};
use support::fixture::{Fixture, receivers};
use support::wire::packet;
use support::{Id, id, id_gen, member, millis, on_both_wires, without_local_health};

fn configs() -> [Config; 2] {
    on_both_wires(&without_local_health(&Config::simple()))
}

const fn is_turn_undead(message: &Message<Id>) -> bool {
    matches!(message, Message::TurnUndead { .. })
}

/// Creates a node with nine peers that has just suspected one after a failed probe. Also returns
/// the suspect.
fn suspected(config: &Config) -> (Fixture, u16) {
    let mut fixture = Fixture::new(config, 9);
    let (target, _) = fixture.next_probe();
    fixture.step();
    fixture.fire_timer();
    assert_eq!(fixture.state(target), Some(State::Suspect));
    (fixture, target)
}

/// Advances the clock, acking all probes except those of `silent`. Returns one entry per
/// `TurnUndead` sent to that peer.
fn advance_without_acks_from(fixture: &mut Fixture, silent: u16, until: Instant) -> Vec<u16> {
    let mut suspect = Vec::new();
    let mut waiting = fixture.drain_sent();
    loop {
        for sent in waiting {
            if sent.header.dst.addr != id(silent).addr {
                fixture.ack_ping(&sent);
            } else if is_turn_undead(&sent.header.message) {
                suspect.push(silent);
            }
        }
        if fixture.node.poll_timeout().is_none_or(|at| at > until) {
            break;
        }
        waiting = fixture.step();
    }
    fixture.now = until;
    suspect
}

/// Rule: SUS-1
#[test]
fn unrefuted_suspicion_becomes_down() {
    for config in configs() {
        let (mut fixture, silent) = suspected(&config);
        let end = fixture.now + config.suspicion.least;
        let just_before = Instant::from_micros(end.as_micros() - 1);
        assert!(advance_without_acks_from(&mut fixture, silent, just_before).is_empty());
        assert_eq!(fixture.state(silent), Some(State::Suspect));
        assert_eq!(
            advance_without_acks_from(&mut fixture, silent, end),
            [silent]
        );
        assert_eq!(fixture.state(silent), Some(State::Down));
        let events = [
            Event::MemberSuspect(id(silent)),
            Event::MemberDown(id(silent)),
        ];
        assert_eq!(fixture.events(), events);
    }
}

/// A refuted suspicion leads to neither `Down` nor `TurnUndead`.
/// Rule: SUS-2
#[test]
fn refutation_prevents_down() {
    for config in configs() {
        let (mut fixture, silent) = suspected(&config);
        let refutation = packet(id(silent), id(0), Message::Gossip).incarnation(1);
        assert_eq!(fixture.deliver_packet(&refutation), Ok(()));
        let expected = [
            Event::MemberSuspect(id(silent)),
            Event::MemberRefuted(id(silent)),
        ];
        assert_eq!(fixture.events(), expected);
        let sent = fixture.advance_acking(config.suspicion.least * 4);
        assert!(receivers(&sent, is_turn_undead).is_empty());
        assert_eq!(
            fixture.member(silent),
            Some(member(silent, 1, State::Alive))
        );
        assert_eq!(fixture.events(), []);
    }
}

/// Rule: SUS-2
#[test]
fn gossiped_refutation_counts() {
    for config in configs() {
        let (mut fixture, silent) = suspected(&config);
        let sender = silent % 9 + 1;
        let updates = [member(silent, 1, State::Alive)];
        assert_eq!(
            fixture.deliver_with(sender, Message::Gossip, &updates),
            Ok(())
        );
        fixture.advance_acking(config.suspicion.least * 4);
        assert_eq!(
            fixture.member(silent),
            Some(member(silent, 1, State::Alive))
        );
    }
}

/// A datagram to a suspect carries the suspicion ahead of all other updates.
/// Rule: SUS-4
#[test]
fn suspicion_is_first_update_to_suspect() {
    for config in configs() {
        let config = config.with(|settings| settings.transmissions = 1.into());
        let (mut fixture, suspect) = suspected(&config.expect("valid config"));
        assert_eq!(
            fixture.drain_sent().len(),
            1,
            "suspicion should use up its only transmission"
        );
        let update = Member::alive(id(30));
        fixture.node.merge(fixture.now, [update]);
        let sent = fixture.exchange(suspect, Message::Ping { number: 3 });
        assert_eq!(sent.len(), 1);
        let record = member(suspect, 0, State::Suspect);
        assert_eq!(sent[0].members, [record, update]);
    }
}

/// A suspicion does not carry over to a later generation of the member.
/// Rule: PRE-1
#[test]
fn new_generation_is_not_suspected() {
    for config in configs() {
        let (mut fixture, silent) = suspected(&config);
        let updates = [Member::alive(id_gen(silent, 1))];
        let sender = silent % 9 + 1;
        assert_eq!(
            fixture.deliver_with(sender, Message::Gossip, &updates),
            Ok(())
        );
        let sent = fixture.advance_acking(config.suspicion.least * 4);
        assert!(receivers(&sent, is_turn_undead).is_empty());
        assert_eq!(fixture.member(silent), Some(updates[0]));
    }
}

/// A member that is declared down gets a `TurnUndead`, unless `tell_the_down` is disabled.
/// Rule: SUS-1
#[test]
fn down_member_gets_turn_undead() {
    for config in configs() {
        for notify in [true, false] {
            let config = config
                .with(|settings| settings.tell_the_down = notify)
                .expect("valid config");
            let (mut fixture, silent) = suspected(&config);
            let end = fixture.now + config.suspicion.least;
            let suspect = advance_without_acks_from(&mut fixture, silent, end);
            assert_eq!(suspect.len(), usize::from(notify));
            assert_eq!(fixture.state(silent), Some(State::Down));
        }
    }
}

/// A suspicion learned through gossip, `merge` or `restore` also times out.
/// Rule: SUS-1
#[test]
fn gossiped_suspicion_becomes_down() {
    for config in configs() {
        let suspected = member(5, 0, State::Suspect);
        let ways: [fn(&mut Fixture, Member<Id>); 3] = [
            |fixture, suspected| {
                assert_eq!(
                    fixture.deliver_with(1, Message::Gossip, &[suspected]),
                    Ok(())
                )
            },
            |fixture, suspected| fixture.node.merge(fixture.now, [suspected]),
            |fixture, suspected| fixture.node.restore(fixture.now, [suspected]),
        ];
        for learn in ways {
            let mut fixture = Fixture::new(&config, 9);
            learn(&mut fixture, suspected);
            let end = fixture.now + config.suspicion.least;
            advance_without_acks_from(&mut fixture, 5, end);
            assert_eq!(fixture.state(5), Some(State::Down));
        }
    }
}

/// Only a node whose own probe failed sends `TurnUndead`, because gossiped suspicions time out on
/// all nodes at once.
/// Rule: SUS-1
#[test]
fn gossiped_suspicion_sends_no_turn_undead() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 9);
        let suspected = [member(5, 0, State::Suspect)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &suspected), Ok(()));
        let end = fixture.now + config.suspicion.least;
        assert!(advance_without_acks_from(&mut fixture, 5, end).is_empty());
        assert_eq!(fixture.state(5), Some(State::Down));
    }
}

/// Rule: SUS-6
#[test]
fn repeated_suspicion_keeps_deadline() {
    for config in configs() {
        let (mut fixture, silent) = suspected(&config);
        let end = fixture.now + config.suspicion.least;
        let sender = silent % 9 + 1;
        for _ in 0..2 {
            let half = fixture.now + config.suspicion.least / 3;
            advance_without_acks_from(&mut fixture, silent, half);
            let again = [member(silent, 0, State::Suspect)];
            assert_eq!(
                fixture.deliver_with(sender, Message::Gossip, &again),
                Ok(())
            );
        }
        advance_without_acks_from(&mut fixture, silent, end);
        assert_eq!(fixture.state(silent), Some(State::Down));
    }
}

/// Rule: SUS-6
#[test]
fn later_suspicion_replaces_deadline() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 9);
        let mut suspected_at = fixture.now;
        for incarnation in 0..20 {
            let until = suspected_at + millis(100);
            advance_without_acks_from(&mut fixture, 5, until);
            let updates = [member(5, incarnation, State::Suspect)];
            assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
            suspected_at = fixture.now;
        }
        let end = suspected_at + config.suspicion.least;
        let just_before = Instant::from_micros(end.as_micros() - 1);
        advance_without_acks_from(&mut fixture, 5, just_before);
        assert_eq!(fixture.state(5), Some(State::Suspect));
        advance_without_acks_from(&mut fixture, 5, end);
        assert_eq!(fixture.state(5), Some(State::Down));
        let much_later = end + config.suspicion.least * 4;
        advance_without_acks_from(&mut fixture, 5, much_later);
        let events = fixture.events();
        let downs = events
            .iter()
            .filter(|event| **event == Event::MemberDown(id(5)));
        assert_eq!(downs.count(), 1);
    }
}

/// A gossiped `Down` ends the node's own suspicion without a `TurnUndead`.
/// Rule: SUS-6
#[test]
fn gossiped_down_ends_suspicion() {
    for config in configs() {
        let (mut fixture, silent) = suspected(&config);
        // Wait out the grace period for refuting.
        let warned = fixture.now + config.probe_period / 2;
        advance_without_acks_from(&mut fixture, silent, warned);
        let sender = silent % 9 + 1;
        let updates = [member(silent, 0, State::Down)];
        assert_eq!(
            fixture.deliver_with(sender, Message::Gossip, &updates),
            Ok(())
        );
        let sent = fixture.advance_acking(config.suspicion.least * 4);
        assert!(
            receivers(&sent, is_turn_undead).is_empty(),
            "unexpected TurnUndead"
        );
        let downs = fixture.events();
        assert_eq!(
            downs,
            [
                Event::MemberSuspect(id(silent)),
                Event::MemberDown(id(silent))
            ]
        );
    }
}
