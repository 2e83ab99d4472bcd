//! Lifeguard's dynamic suspicion timeout, which shrinks as more peers confirm a suspicion.

use crate::support;

use foca_core::{Config, Decay, Instant, Message, State};
use support::fixture::Stage;
use support::wire::packet;
use support::{id, member, millis, seconds};

const SUSPECT: u16 = 2;

/// Returns a config whose suspicion timeout is 60 s without confirmations and 10 s at the minimum.
fn config() -> Config {
    let config = Config::simple().with(|it| {
        it.suspicion = seconds(10).into();
        // Send updates only on acks, and keep probes out of the way.
        it.periodic_gossip = None;
        it.probe_period = seconds(100);
        it.probe_rtt = seconds(50);
        it.detector.decay = Some(Decay::PAPER);
        // Peers send almost nothing here, which would look like isolation.
        it.detector.deafness = false;
    });
    config.expect("valid")
}

fn stage() -> Stage {
    Stage::new(&config(), 9)
}

/// Delivers a suspicion of `SUSPECT` that is attributed to the peer with this tag.
fn add_suspicion(stage: &mut Stage, tag: u8) {
    let told = packet(id(1), id(0), Message::Gossip);
    let told = told.suspect(member(SUSPECT, 0, State::Suspect), tag);
    assert_eq!(stage.tell_packet(&told), Ok(()));
}

/// Runs the node without further input and returns the time at which `SUSPECT` is declared down.
fn ends(mut stage: Stage) -> Instant {
    while stage.state(SUSPECT) == Some(State::Suspect) {
        stage.next();
    }
    assert_eq!(stage.state(SUSPECT), Some(State::Down));
    stage.now
}

/// The suspicion timeout in microseconds after C confirmations: `60 − 50 · log(C + 1) / log 4`
/// seconds.
const TIMES: [u64; 4] = [60_000_000, 35_000_000, 20_375_000, 10_000_000];

fn is_about(end: Instant, micros: u64) -> bool {
    end.as_micros().abs_diff(micros) < 1_000
}

/// Confirmations shorten the suspicion timeout according to the Lifeguard formula.
/// Rule: SUS-9
#[test]
fn agreement_shortens_suspicion() {
    for (agree, micros) in TIMES.into_iter().enumerate() {
        let mut stage = stage();
        for tag in 1..=agree as u8 + 1 {
            add_suspicion(&mut stage, tag);
        }
        assert_eq!(
            stage.node.stats().suspicions_confirmed,
            agree as u64,
            "each but the first"
        );
        let end = ends(stage);
        assert!(is_about(end, micros), "{agree}: {end:?}");
    }
}

/// The shortened timeout counts from the start of the suspicion, so it may expire immediately.
/// Rule: SUS-9
#[test]
fn shortened_time_counts_from_beginning() {
    let mut stage = stage();
    add_suspicion(&mut stage, 1);
    stage.pass(seconds(30));
    add_suspicion(&mut stage, 2);
    add_suspicion(&mut stage, 3);
    assert_eq!(stage.state(SUSPECT), Some(State::Suspect));
    stage.pass(millis(0));
    assert_eq!(stage.state(SUSPECT), Some(State::Down), "20.4 s are over");
}

/// Duplicate and untagged suspicions do not count as confirmations.
/// Rule: SUS-10
#[test]
fn each_suspecting_member_counts_once() {
    let mut stage = stage();
    for tag in [7, 7, 0, 7, 0] {
        add_suspicion(&mut stage, tag);
    }
    assert_eq!(stage.node.stats().suspicions_confirmed, 0);
    assert!(is_about(ends(stage), TIMES[0]));

    let mut stage = self::stage();
    for tag in [0, 7, 0, 8] {
        add_suspicion(&mut stage, tag);
    }
    assert_eq!(stage.node.stats().suspicions_confirmed, 1);
    assert!(
        is_about(ends(stage), TIMES[1]),
        "the first may have been either of the others"
    );
}

/// Rule: SUS-10
#[test]
fn surplus_agreement_is_not_gossiped() {
    let mut stage = stage();
    for tag in 1..=9 {
        add_suspicion(&mut stage, tag);
    }
    assert_eq!(stage.node.stats().suspicions_confirmed, 3);
    let told = stage.ask(1, Message::Ping { number: 1 });
    assert_eq!(told[0].tags, [4], "the last that counted");
}

/// Pings the node and returns the suspicion tag on its `Ack`, if the suspicion is still queued.
fn tag_sent(stage: &mut Stage) -> Option<u8> {
    let told = stage.ask(1, Message::Ping { number: 1 });
    told[0].tags.first().copied()
}

/// Each new confirmation is gossiped with the tag of the peer that raised it.
/// Rule: SUS-10
#[test]
fn agreement_is_gossiped_with_tag() {
    let mut stage = stage();
    add_suspicion(&mut stage, 5);
    let mut times = 0;
    while tag_sent(&mut stage) == Some(5) {
        times += 1;
    }
    assert!(times > 0);
    add_suspicion(&mut stage, 5);
    assert_eq!(tag_sent(&mut stage), None, "everybody was told");
    add_suspicion(&mut stage, 6);
    for _ in 0..times {
        assert_eq!(tag_sent(&mut stage), Some(6));
    }
    assert_eq!(tag_sent(&mut stage), None);
}

/// Rule: SUS-10
#[test]
fn own_failed_probe_agrees_with_own_tag() {
    let config = config().with(|it| {
        it.probe_period = seconds(1);
        it.probe_rtt = millis(400);
        // No suspicion may time out during this test.
        it.suspicion = seconds(1_000).into();
    });
    let mut stage = Stage::new(&config.expect("valid"), 9);
    // No peer acks, so all become suspect.
    add_suspicion(&mut stage, 1);
    add_suspicion(&mut stage, 1);
    assert_eq!(stage.node.stats().suspicions_confirmed, 0);
    stage.pass(seconds(40));
    assert_eq!(
        stage.node.stats().suspicions_confirmed,
        1,
        "we agree, and we count once"
    );
    let about_suspect = |told: &support::wire::Packet<_>| {
        let place = told.members.iter().position(|it| it.id == id(SUSPECT))?;
        told.tags.get(place).copied()
    };
    let told = stage.ask(SUSPECT, Message::Ping { number: 1 });
    let ours = about_suspect(&told[0]).expect("what the suspect must hear");
    assert!(ours > 1, "not what we were told: {ours}");
    // Every suspicion raised by this node carries the same tag.
    let told = stage.ask(3, Message::Ping { number: 1 });
    let place = told[0].members.iter().position(|it| it.id == id(3));
    assert_eq!(told[0].tags[place.expect("told")], ours);
}

/// Rule: SUS-9
#[test]
fn refutation_resets_agreement() {
    let mut stage = stage();
    for tag in 1..=3 {
        add_suspicion(&mut stage, tag);
    }
    let refuted = [member(SUSPECT, 1, State::Alive)];
    assert_eq!(stage.tell_with(1, Message::Gossip, &refuted), Ok(()));
    let again = packet(id(1), id(0), Message::Gossip);
    let again = again.suspect(member(SUSPECT, 1, State::Suspect), 9);
    assert_eq!(stage.tell_packet(&again), Ok(()));
    assert!(is_about(ends(stage), TIMES[0]));
}

/// The minimum timeout applies from the start if fewer than three peers could confirm.
/// Rule: SUS-9
#[test]
fn small_cluster_has_short_suspicion() {
    // The suspect and the first peer to suspect it cannot confirm. The local node can.
    for (others, micros) in [(4, TIMES[0]), (3, TIMES[3])] {
        let mut stage = Stage::new(&config(), others);
        add_suspicion(&mut stage, 1);
        assert!(is_about(ends(stage), micros), "{others}");
    }
}

/// With `decay` disabled, suspicions carry no tags and the timeout is fixed at `suspicion`.
/// Rule: SUS-9
#[test]
fn without_decay_no_tags_are_sent() {
    let config = config().with(|it| it.detector.decay = None);
    let mut stage = Stage::new(&config.expect("valid"), 9);
    for tag in 1..=3 {
        add_suspicion(&mut stage, tag);
    }
    let told = stage.ask(1, Message::Ping { number: 1 });
    assert_eq!((told[0].members.len(), told[0].tags.len()), (1, 0));
    assert!(is_about(ends(stage), TIMES[3]));
}

/// Changes `decay` at run time.
fn switch(stage: &mut Stage, decay: Option<Decay>) {
    let config = config().with(|it| it.detector.decay = decay);
    let config = config.expect("valid");
    assert_eq!(stage.node.set_config(stage.now, config), Ok(()));
}

#[test]
fn switching_off_forgets_agreement() {
    let mut stage = stage();
    add_suspicion(&mut stage, 1);
    add_suspicion(&mut stage, 2);
    assert_eq!(stage.node.stats().suspicions_confirmed, 1);
    switch(&mut stage, None);
    assert_eq!(tag_sent(&mut stage), None, "without decay no tags are sent");
    switch(&mut stage, Some(Decay::PAPER));
    add_suspicion(&mut stage, 3);
    assert_eq!(
        stage.node.stats().suspicions_confirmed,
        1,
        "the first again"
    );
    add_suspicion(&mut stage, 4);
    assert_eq!(stage.node.stats().suspicions_confirmed, 2);
    assert!(is_about(ends(stage), TIMES[1]), "what was set stands");
}

/// Creates a node whose own probe has failed. Also returns the start of the suspicion and the
/// suspect.
fn suspecting() -> (Stage, Instant, u16) {
    let config = config().with(|it| {
        it.probe_period = seconds(1);
        it.probe_rtt = millis(400);
        it.detector.local_health = None;
    });
    let mut stage = Stage::new(&config.expect("valid"), 9);
    let (target, _) = stage.next_probe();
    while stage.state(target) == Some(State::Alive) {
        for said in stage.next() {
            if said.header.dst != id(target) {
                stage.answer(&said);
            }
        }
    }
    let began = stage.now;
    // Stop probing other members.
    assert_eq!(stage.node.set_config(stage.now, self::config()), Ok(()));
    (stage, began, target)
}

/// Rule: SUS-9
#[test]
fn own_suspicion_is_shortened_too() {
    for (agree, micros) in TIMES.into_iter().enumerate() {
        let (mut stage, began, target) = suspecting();
        for tag in 1..=agree as u8 {
            let told = packet(id(if target == 1 { 2 } else { 1 }), id(0), Message::Gossip);
            let told = told.suspect(member(target, 0, State::Suspect), tag);
            assert_eq!(stage.tell_packet(&told), Ok(()));
        }
        while stage.state(target) == Some(State::Suspect) {
            stage.next();
        }
        assert!(is_about(stage.now, began.as_micros() + micros), "{agree}");
    }
}
