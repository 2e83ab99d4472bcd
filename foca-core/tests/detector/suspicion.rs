//! Suspicion timeouts, refutation and notification of the suspect.

use crate::support;

use foca_core::{Config, Event, Instant, Member, Message, State};
use support::fixture::{Stage, receivers};
use support::wire::packet;
use support::{Id, confident, id, life, member, millis, on_both_wires};

fn configs() -> [Config; 2] {
    on_both_wires(&confident(&Config::simple()))
}

const fn is_turn_undead(message: &Message<Id>) -> bool {
    matches!(message, Message::TurnUndead { .. })
}

/// Creates a node with nine peers that has just suspected one after a failed probe. Also returns
/// the suspect.
fn suspected(config: &Config) -> (Stage, u16) {
    let mut stage = Stage::new(config, 9);
    let (target, _) = stage.next_probe();
    stage.next();
    stage.serve();
    assert_eq!(stage.state(target), Some(State::Suspect));
    (stage, target)
}

/// Advances the clock, acking all probes except those of `silent`. Returns one entry per
/// `TurnUndead` sent to that peer.
fn pass_while_silent(stage: &mut Stage, silent: u16, until: Instant) -> Vec<u16> {
    let mut suspect = Vec::new();
    let mut waiting = stage.said();
    loop {
        for said in waiting {
            if said.header.dst.addr != id(silent).addr {
                stage.answer(&said);
            } else if is_turn_undead(&said.header.message) {
                suspect.push(silent);
            }
        }
        if stage.node.poll_timeout().is_none_or(|at| at > until) {
            break;
        }
        waiting = stage.next();
    }
    stage.now = until;
    suspect
}

/// Rule: SUS-1
#[test]
fn unrefuted_suspicion_becomes_down() {
    for config in configs() {
        let (mut stage, silent) = suspected(&config);
        let end = stage.now + config.suspicion.least;
        let just_before = Instant::from_micros(end.as_micros() - 1);
        assert!(pass_while_silent(&mut stage, silent, just_before).is_empty());
        assert_eq!(stage.state(silent), Some(State::Suspect));
        assert_eq!(pass_while_silent(&mut stage, silent, end), [silent]);
        assert_eq!(stage.state(silent), Some(State::Down));
        let events = [
            Event::MemberSuspect(id(silent)),
            Event::MemberDown(id(silent)),
        ];
        assert_eq!(stage.events(), events);
    }
}

/// A refuted suspicion leads to neither `Down` nor `TurnUndead`.
/// Rule: SUS-2
#[test]
fn refutation_prevents_down() {
    for config in configs() {
        let (mut stage, silent) = suspected(&config);
        let refutation = packet(id(silent), id(0), Message::Gossip).incarnation(1);
        assert_eq!(stage.tell_packet(&refutation), Ok(()));
        let expected = [
            Event::MemberSuspect(id(silent)),
            Event::MemberRefuted(id(silent)),
        ];
        assert_eq!(stage.events(), expected);
        let said = stage.pass_in_peace(config.suspicion.least * 4);
        assert!(receivers(&said, is_turn_undead).is_empty());
        assert_eq!(stage.member(silent), Some(member(silent, 1, State::Alive)));
        assert_eq!(stage.events(), []);
    }
}

/// Rule: SUS-2
#[test]
fn gossiped_refutation_counts() {
    for config in configs() {
        let (mut stage, silent) = suspected(&config);
        let teller = silent % 9 + 1;
        let news = [member(silent, 1, State::Alive)];
        assert_eq!(stage.tell_with(teller, Message::Gossip, &news), Ok(()));
        stage.pass_in_peace(config.suspicion.least * 4);
        assert_eq!(stage.member(silent), Some(member(silent, 1, State::Alive)));
    }
}

/// A datagram to a suspect carries the suspicion ahead of all other updates.
/// Rule: SUS-4
#[test]
fn suspect_hears_of_suspicion_first() {
    for config in configs() {
        let config = config.with(|it| it.transmissions = 1.into());
        let (mut stage, suspect) = suspected(&config.expect("valid"));
        assert_eq!(stage.said().len(), 1, "the suspicion is no news any more");
        let news = Member::alive(id(30));
        stage.node.merge(stage.now, [news]);
        let said = stage.ask(suspect, Message::Ping { number: 3 });
        assert_eq!(said.len(), 1);
        let record = member(suspect, 0, State::Suspect);
        assert_eq!(said[0].members, [record, news]);
    }
}

/// A suspicion does not carry over to a later generation of the member.
/// Rule: PRE-1
#[test]
fn new_generation_is_not_suspected() {
    for config in configs() {
        let (mut stage, silent) = suspected(&config);
        let news = [Member::alive(life(silent, 1))];
        let teller = silent % 9 + 1;
        assert_eq!(stage.tell_with(teller, Message::Gossip, &news), Ok(()));
        let said = stage.pass_in_peace(config.suspicion.least * 4);
        assert!(receivers(&said, is_turn_undead).is_empty());
        assert_eq!(stage.member(silent), Some(news[0]));
    }
}

/// A member that is declared down gets a `TurnUndead`, unless `tell_the_down` is disabled.
/// Rule: SUS-1
#[test]
fn down_member_is_told_by_turn_undead() {
    for config in configs() {
        for tell in [true, false] {
            let config = config.with(|it| it.tell_the_down = tell).expect("valid");
            let (mut stage, silent) = suspected(&config);
            let end = stage.now + config.suspicion.least;
            let suspect = pass_while_silent(&mut stage, silent, end);
            assert_eq!(suspect.len(), usize::from(tell));
            assert_eq!(stage.state(silent), Some(State::Down));
        }
    }
}

/// A suspicion learned through gossip, `merge` or `restore` also times out.
/// Rule: SUS-1
#[test]
fn second_hand_suspicion_becomes_down() {
    for config in configs() {
        let suspected = member(5, 0, State::Suspect);
        let ways: [fn(&mut Stage, Member<Id>); 3] = [
            |stage, suspected| {
                assert_eq!(stage.tell_with(1, Message::Gossip, &[suspected]), Ok(()))
            },
            |stage, suspected| stage.node.merge(stage.now, [suspected]),
            |stage, suspected| stage.node.restore(stage.now, [suspected]),
        ];
        for hear in ways {
            let mut stage = Stage::new(&config, 9);
            hear(&mut stage, suspected);
            let end = stage.now + config.suspicion.least;
            pass_while_silent(&mut stage, 5, end);
            assert_eq!(stage.state(5), Some(State::Down));
        }
    }
}

/// Only a node whose own probe failed sends `TurnUndead`, because gossiped suspicions time out on
/// all nodes at once.
/// Rule: SUS-1
#[test]
fn second_hand_suspicion_tells_nobody() {
    for config in configs() {
        let mut stage = Stage::new(&config, 9);
        let suspected = [member(5, 0, State::Suspect)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &suspected), Ok(()));
        let end = stage.now + config.suspicion.least;
        assert!(pass_while_silent(&mut stage, 5, end).is_empty());
        assert_eq!(stage.state(5), Some(State::Down));
    }
}

/// Rule: SUS-6
#[test]
fn repeated_suspicion_keeps_deadline() {
    for config in configs() {
        let (mut stage, silent) = suspected(&config);
        let end = stage.now + config.suspicion.least;
        let teller = silent % 9 + 1;
        for _ in 0..2 {
            let half = stage.now + config.suspicion.least / 3;
            pass_while_silent(&mut stage, silent, half);
            let again = [member(silent, 0, State::Suspect)];
            assert_eq!(stage.tell_with(teller, Message::Gossip, &again), Ok(()));
        }
        pass_while_silent(&mut stage, silent, end);
        assert_eq!(stage.state(silent), Some(State::Down));
    }
}

/// Rule: SUS-6
#[test]
fn later_suspicion_replaces_deadline() {
    for config in configs() {
        let mut stage = Stage::new(&config, 9);
        let mut suspected_at = stage.now;
        for incarnation in 0..20 {
            let until = suspected_at + millis(100);
            pass_while_silent(&mut stage, 5, until);
            let news = [member(5, incarnation, State::Suspect)];
            assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
            suspected_at = stage.now;
        }
        let end = suspected_at + config.suspicion.least;
        let just_before = Instant::from_micros(end.as_micros() - 1);
        pass_while_silent(&mut stage, 5, just_before);
        assert_eq!(stage.state(5), Some(State::Suspect));
        pass_while_silent(&mut stage, 5, end);
        assert_eq!(stage.state(5), Some(State::Down));
        let much_later = end + config.suspicion.least * 4;
        pass_while_silent(&mut stage, 5, much_later);
        let downs = stage.events();
        let downs = downs.iter().filter(|it| **it == Event::MemberDown(id(5)));
        assert_eq!(downs.count(), 1);
    }
}

/// A gossiped `Down` ends the node's own suspicion without a `TurnUndead`.
/// Rule: SUS-6
#[test]
fn down_of_others_ends_suspicion() {
    for config in configs() {
        let (mut stage, silent) = suspected(&config);
        // Wait out the grace period for refuting.
        let warned = stage.now + config.probe_period / 2;
        pass_while_silent(&mut stage, silent, warned);
        let teller = silent % 9 + 1;
        let news = [member(silent, 0, State::Down)];
        assert_eq!(stage.tell_with(teller, Message::Gossip, &news), Ok(()));
        let said = stage.pass_in_peace(config.suspicion.least * 4);
        assert!(
            receivers(&said, is_turn_undead).is_empty(),
            "we declared nothing"
        );
        let downs = stage.events();
        assert_eq!(
            downs,
            [
                Event::MemberSuspect(id(silent)),
                Event::MemberDown(id(silent))
            ]
        );
    }
}
