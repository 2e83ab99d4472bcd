//! The grace period for refuting a gossiped `Down`.

use crate::support;

use foca_core::{Config, Event, Message, State};
use support::fixture::Stage;
use support::{addr, credulous, events, formed, id, member, millis, on_both_wires, seconds};

const SUSPECT: u16 = 5;

fn tell(stage: &mut Stage, state: State) {
    tell_at(stage, 0, state);
}

/// Delivers an update about `SUSPECT` from `id(1)`.
fn tell_at(stage: &mut Stage, incarnation: u32, state: State) {
    let news = [member(SUSPECT, incarnation, state)];
    assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
}

/// A `Down` without a preceding suspicion is treated as a suspicion that lasts a third of a probe
/// period.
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

/// The node's own suspicion counts towards the grace period of a gossiped `Down`.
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

/// A gossiped `Down` applies immediately once the member has been suspect for a third of a probe
/// period.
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

/// A suspicion at a lower incarnation does not count towards the grace period of a `Down`.
/// Rule: SUS-13
#[test]
fn refuted_suspicion_is_no_warning() {
    let mut stage = Stage::new(&Config::lan(), 9).acquainted();
    tell(&mut stage, State::Suspect);
    stage.now = stage.now + millis(400);
    // The higher incarnation shows that the member refuted the suspicion.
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

/// A gossiped `Down` applies immediately without `doubts_early_verdicts`, and on `Wire::Foca2`.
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

/// Partitions 32 members into halves and heals them. Returns how often members of the upper half
/// declare each other down.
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

/// After a partition heals, `Down` updates from one half do not make the other half declare its own
/// members down.
/// Rule: SUS-13
#[test]
fn returning_half_declares_nobody_down() {
    assert_eq!(wrongly_down(&Config::lan()), 0);
    assert!(
        wrongly_down(&credulous(&Config::lan())) > 0,
        "it would matter"
    );
}
