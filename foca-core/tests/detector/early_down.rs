//! A `Down` that others report counts once the member has had time to refute.

use crate::support;

use foca_core::{Config, Event, Message, State};
use support::fixture::Stage;
use support::{addr, credulous, events, formed, id, member, millis, on_both_wires, seconds};

const SUSPECT: u16 = 5;

fn tell(stage: &mut Stage, state: State) {
    tell_at(stage, 0, state);
}

/// Gossips, as `id(1)`, a record of the suspect.
fn tell_at(stage: &mut Stage, incarnation: u32, state: State) {
    let news = [member(SUSPECT, incarnation, state)];
    assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
}

/// A `Down` that comes without an earlier suspicion is one itself. It ends after a third of a probe period.
/// Rule: SUS-13
#[test]
fn early_down_is_short_suspicion() {
    let config = Config::lan();
    let mut stage = Stage::new(&config, 9).acquainted();
    tell(&mut stage, State::Down);
    assert_eq!(stage.events(), [Event::MemberSuspect(id(SUSPECT))]);
    assert_eq!(stage.node.stats().verdicts_early, 1);
    stage.pass_in_peace(config.probe_period / 3 - millis(1));
    assert_eq!(stage.state(SUSPECT), Some(State::Suspect));
    stage.pass_in_peace(millis(2));
    assert_eq!(stage.state(SUSPECT), Some(State::Down));
}

/// Rule: SUS-13
#[test]
fn refuted_member_is_not_declared_down() {
    let config = Config::lan();
    let mut stage = Stage::new(&config, 9).acquainted();
    tell(&mut stage, State::Down);
    stage.pass_in_peace(config.probe_period / 4);
    tell_at(&mut stage, 1, State::Alive);
    stage.pass_in_peace(config.probe_period * 2);
    let events = [
        Event::MemberSuspect(id(SUSPECT)),
        Event::MemberRefuted(id(SUSPECT)),
    ];
    assert_eq!(stage.events(), events);
}

/// This node suspected the member for a third of a probe period before the `Down` arrived.
/// Rule: SUS-13
#[test]
fn own_suspicion_counts_as_warning() {
    let config = Config::lan().with(|it| it.detector.check = None);
    let config = config.expect("valid");
    for (warned, state) in [(332, State::Suspect), (334, State::Down)] {
        let mut stage = Stage::new(&config, 9).acquainted();
        while stage.state(SUSPECT) == Some(State::Alive) {
            for said in stage.next() {
                if said.header.dst != id(SUSPECT) {
                    stage.answer(&said);
                }
            }
        }
        stage.now = stage.now + millis(warned);
        tell(&mut stage, State::Down);
        assert_eq!(stage.state(SUSPECT), Some(state), "{warned} ms");
    }
}

/// The member has been suspected for a third of a probe period.
/// Rule: SUS-13
#[test]
fn down_after_suspicion_counts_at_once() {
    let config = Config::lan();
    for (warned, state) in [
        (0, State::Suspect),
        (332, State::Suspect),
        (334, State::Down),
    ] {
        let mut stage = Stage::new(&config, 9).acquainted();
        tell(&mut stage, State::Suspect);
        stage.now = stage.now + millis(warned);
        tell(&mut stage, State::Down);
        assert_eq!(stage.state(SUSPECT), Some(state), "{warned} ms");
    }
}

/// The `Down` has a higher incarnation than the suspicion, so the member refuted that one.
/// Rule: SUS-13
#[test]
fn refuted_suspicion_is_no_warning() {
    let mut stage = Stage::new(&Config::lan(), 9).acquainted();
    tell(&mut stage, State::Suspect);
    stage.now = stage.now + millis(400);
    // The member refuted the suspicion, or the `Down` would not have a higher incarnation.
    tell_at(&mut stage, 1, State::Down);
    assert_eq!(stage.state(SUSPECT), Some(State::Suspect));
}

/// Rule: SUS-13
#[test]
fn outdated_down_is_ignored() {
    let mut stage = Stage::new(&Config::lan(), 9).acquainted();
    tell_at(&mut stage, 1, State::Alive);
    tell(&mut stage, State::Down);
    assert_eq!(stage.state(SUSPECT), Some(State::Alive));
    tell_at(&mut stage, 1, State::Suspect);
    tell(&mut stage, State::Down);
    assert_eq!(stage.node.stats().verdicts_early, 0);
    stage.pass(Config::lan().probe_period);
    assert_eq!(stage.state(SUSPECT), Some(State::Suspect));
}

/// So it does on `Wire::Foca2`.
/// Rule: SUS-13
#[test]
fn without_setting_down_counts_at_once() {
    let [native, foca2] = on_both_wires(&Config::lan());
    for config in [credulous(&native), foca2] {
        let mut stage = Stage::new(&config, 9).acquainted();
        tell(&mut stage, State::Down);
        assert_eq!(stage.state(SUSPECT), Some(State::Down), "{:?}", config.wire);
    }
}

/// Half of 32 members are cut off together and return. Counts members of the other half that are declared down by
/// members of their own half.
fn wrongly_down(config: &Config) -> usize {
    let (members, away) = (32, 16);
    let cuts = [3, 4, 5, 6, 8, 10, 12, 16, 20].into_iter().zip(0..);
    let downs = cuts.map(|(cut, seed)| {
        let mut network = formed(members, config, seed, id);
        network.run_for(seconds(10));
        let edge = addr(away);
        network.partition(move |one, other| (*one < edge) != (*other < edge));
        network.run_for(seconds(cut));
        network.heal();
        network.run_for(seconds(30));
        let told = (away..members).flat_map(|n| events(&mut network, n));
        told.filter(|event| matches!(event, Event::MemberDown(id) if id.addr >= edge))
            .count()
    });
    downs.sum()
}

/// Half of the members were cut off together and agree that the others are down.
/// Rule: SUS-13
#[test]
fn returning_half_declares_nobody_down() {
    assert_eq!(wrongly_down(&Config::lan()), 0);
    assert!(
        wrongly_down(&credulous(&Config::lan())) > 0,
        "it would matter"
    );
}
