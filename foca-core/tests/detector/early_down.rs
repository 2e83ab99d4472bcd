//! The grace period for refuting a gossiped `Down`.

use crate::support;

use foca_core::{Config, Event, Message, State};
use support::fixture::{Fixture, receivers};
use support::{
    addr, events, form_cluster, id, member, millis, on_both_wires, seconds, without_down_grace,
};

const SUSPECT: u16 = 5;

fn gossip_state(fixture: &mut Fixture, state: State) {
    gossip_record(fixture, 0, state);
}

/// Delivers an update about `SUSPECT` from `id(1)`.
fn gossip_record(fixture: &mut Fixture, incarnation: u32, state: State) {
    let updates = [member(SUSPECT, incarnation, state)];
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
}

/// A `Down` without a preceding suspicion is treated as a suspicion that lasts a third of a probe
/// period.
/// Rule: SUS-13
#[test]
fn early_down_is_short_suspicion() {
    let config = Config::lan();
    let mut fixture = Fixture::new(&config, 9).with_verified_peers();
    gossip_state(&mut fixture, State::Down);
    assert_eq!(fixture.events(), [Event::MemberSuspect(id(SUSPECT))]);
    assert_eq!(fixture.node.stats().verdicts_early, 1);
    fixture.advance_acking(config.probe_period / 3 - millis(1));
    assert_eq!(fixture.state(SUSPECT), Some(State::Suspect));
    fixture.advance_acking(millis(2));
    assert_eq!(fixture.state(SUSPECT), Some(State::Down));
}

/// Rule: SUS-13
#[test]
fn refuted_member_is_not_declared_down() {
    let config = Config::lan();
    let mut fixture = Fixture::new(&config, 9).with_verified_peers();
    gossip_state(&mut fixture, State::Down);
    fixture.advance_acking(config.probe_period / 4);
    gossip_record(&mut fixture, 1, State::Alive);
    fixture.advance_acking(config.probe_period * 2);
    let events = [
        Event::MemberSuspect(id(SUSPECT)),
        Event::MemberRefuted(id(SUSPECT)),
    ];
    assert_eq!(fixture.events(), events);
}

/// The node's own suspicion counts towards the grace period of a gossiped `Down`.
/// Rule: SUS-13
#[test]
fn own_suspicion_counts_towards_grace_period() {
    let config = Config::lan()
        .with(|settings| settings.detector.check = None)
        .expect("valid config");
    for (suspect_ms, state) in [(332, State::Suspect), (334, State::Down)] {
        let mut fixture = Fixture::new(&config, 9).with_verified_peers();
        while fixture.state(SUSPECT) == Some(State::Alive) {
            for sent in fixture.step() {
                if sent.header.dst != id(SUSPECT) {
                    fixture.ack_ping(&sent);
                }
            }
        }
        fixture.now = fixture.now + millis(suspect_ms);
        gossip_state(&mut fixture, State::Down);
        assert_eq!(fixture.state(SUSPECT), Some(state), "{suspect_ms} ms");
    }
}

/// A gossiped `Down` applies immediately once the member has been suspect for a third of a probe
/// period.
/// Rule: SUS-13
#[test]
fn down_after_suspicion_counts_immediately() {
    let config = Config::lan();
    for (suspect_ms, state) in [
        (0, State::Suspect),
        (332, State::Suspect),
        (334, State::Down),
    ] {
        let mut fixture = Fixture::new(&config, 9).with_verified_peers();
        gossip_state(&mut fixture, State::Suspect);
        fixture.now = fixture.now + millis(suspect_ms);
        gossip_state(&mut fixture, State::Down);
        assert_eq!(fixture.state(SUSPECT), Some(state), "{suspect_ms} ms");
    }
}

/// A suspicion at a lower incarnation does not count towards the grace period of a `Down`.
/// Rule: SUS-13
#[test]
fn refuted_suspicion_grants_new_grace_period() {
    let mut fixture = Fixture::new(&Config::lan(), 9).with_verified_peers();
    gossip_state(&mut fixture, State::Suspect);
    fixture.now = fixture.now + millis(400);
    // The higher incarnation shows that the member refuted the suspicion.
    gossip_record(&mut fixture, 1, State::Down);
    assert_eq!(fixture.state(SUSPECT), Some(State::Suspect));
}

/// Rule: SUS-13
#[test]
fn outdated_down_is_ignored() {
    let mut fixture = Fixture::new(&Config::lan(), 9).with_verified_peers();
    gossip_record(&mut fixture, 1, State::Alive);
    gossip_state(&mut fixture, State::Down);
    assert_eq!(fixture.state(SUSPECT), Some(State::Alive));
    gossip_record(&mut fixture, 1, State::Suspect);
    gossip_state(&mut fixture, State::Down);
    assert_eq!(fixture.node.stats().verdicts_early, 0);
    fixture.advance(Config::lan().probe_period);
    assert_eq!(fixture.state(SUSPECT), Some(State::Suspect));
}

/// A gossiped `Down` applies immediately without `doubts_early_verdicts`, and on `Wire::Foca2`.
/// Rule: SUS-13
#[test]
fn grace_period_can_be_disabled() {
    let [native, foca2] = on_both_wires(&Config::lan());
    for config in [without_down_grace(&native), foca2] {
        let mut fixture = Fixture::new(&config, 9).with_verified_peers();
        gossip_state(&mut fixture, State::Down);
        assert_eq!(
            fixture.state(SUSPECT),
            Some(State::Down),
            "{:?}",
            config.wire
        );
    }
}

/// Partitions 32 members into halves and heals them. Returns how often members of the upper half
/// declare each other down.
fn false_downs(config: &Config) -> usize {
    let members = 32;
    let away = 16;
    let cuts = [3, 4, 5, 6, 8, 10, 12, 16, 20].into_iter().zip(0..);
    cuts.map(|(cut, seed)| {
        let mut network = form_cluster(members, config, seed, id);
        network.run_for(seconds(10));
        let edge = addr(away);
        network.partition(move |one, other| (*one < edge) != (*other < edge));
        network.run_for(seconds(cut));
        network.heal();
        network.run_for(seconds(30));
        let reported = (away..members).flat_map(|n| events(&mut network, n));
        reported
            .filter(|event| matches!(event, Event::MemberDown(id) if id.addr >= edge))
            .count()
    })
    .sum()
}

/// After a partition heals, `Down` updates from one half do not make the other half declare its own
/// members down.
/// Rule: SUS-13
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn healed_partition_causes_no_false_down() {
    assert_eq!(false_downs(&Config::lan()), 0);
    assert!(
        false_downs(&without_down_grace(&Config::lan())) > 0,
        "scenario should fail without the grace period"
    );
}

fn is_ping(message: &Message<support::Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

/// Rule: SUS-16
#[test]
fn accused_gets_one_small_ping_however_many_peers_accuse_it() {
    let mut fixture = Fixture::new(&Config::lan(), 9).with_verified_peers();
    let updates = [
        member(6, 0, State::Suspect),
        member(SUSPECT, 0, State::Down),
    ];
    for from in 1..=4 {
        assert_eq!(
            fixture.deliver_with(from, Message::Gossip, &updates),
            Ok(())
        );
    }
    let mut sent = fixture.drain_sent();
    sent.retain(|packet| is_ping(&packet.header.message));
    assert_eq!(receivers(&sent, is_ping), [SUSPECT]);
    assert_eq!(sent[0].members, [member(SUSPECT, 0, State::Suspect)]);
}

/// Rule: SUS-16
#[test]
fn leave_and_refuted_or_expected_down_cause_no_ping() {
    for (incarnation, before, after) in [
        (0, State::Alive, State::Left),
        (1, State::Alive, State::Down),
        (0, State::Suspect, State::Down),
    ] {
        let mut fixture = Fixture::new(&Config::lan(), 9).with_verified_peers();
        gossip_record(&mut fixture, incarnation, before);
        fixture.advance_acking(millis(400));
        gossip_state(&mut fixture, after);
        assert_eq!(
            receivers(&fixture.drain_sent(), is_ping),
            [0_u16; 0],
            "{before:?}"
        );
    }
}

/// Rule: SUS-16, RCV-12
#[test]
fn accused_beyond_the_reply_limit_keep_the_normal_timeout() {
    let mut fixture = Fixture::new(&Config::lan(), 30).with_verified_peers();
    let downs: Vec<_> = (2..22).map(|n| member(n, 0, State::Down)).collect();
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &downs), Ok(()));
    assert_eq!(receivers(&fixture.drain_sent(), is_ping), [2, 3, 4]);

    fixture.advance_acking(seconds(1));
    let down = (2..22).filter(|n| fixture.state(*n) == Some(State::Down));
    assert_eq!(down.collect::<Vec<_>>(), [2, 3, 4]);
}
