//! Lifeguard's dynamic suspicion timeout, which shrinks as more peers confirm a suspicion.

use crate::support;

use foca_core::{Config, Decay, Instant, Message, State};
use support::fixture::Fixture;
use support::wire::packet;
use support::{id, member, millis, seconds};

const SUSPECT: u16 = 2;

/// Returns a config whose suspicion timeout is 60 s without confirmations and 10 s at the minimum.
fn config() -> Config {
    Config::simple()
        .with(|settings| {
            settings.suspicion = seconds(10).into();
            // Send updates only on acks, and keep probes out of the way.
            settings.periodic_gossip = None;
            settings.probe_period = seconds(100);
            settings.probe_rtt = seconds(50);
            settings.detector.decay = Some(Decay::PAPER);
            // Peers send almost nothing here, which would look like isolation.
            settings.detector.deafness = false;
        })
        .expect("valid config")
}

fn fixture() -> Fixture {
    Fixture::new(&config(), 9)
}

/// Delivers a suspicion of `SUSPECT` that is attributed to the peer with this tag.
fn add_suspicion(fixture: &mut Fixture, tag: u8) {
    let packets =
        packet(id(1), id(0), Message::Gossip).suspect(member(SUSPECT, 0, State::Suspect), tag);
    assert_eq!(fixture.deliver_packet(&packets), Ok(()));
}

/// Runs the node without further input and returns the time at which `SUSPECT` is declared down.
fn down_at(mut fixture: Fixture) -> Instant {
    while fixture.state(SUSPECT) == Some(State::Suspect) {
        fixture.step();
    }
    assert_eq!(fixture.state(SUSPECT), Some(State::Down));
    fixture.now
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
fn confirmation_shortens_suspicion() {
    for (confirmations, micros) in TIMES.into_iter().enumerate() {
        let mut fixture = fixture();
        for tag in 1..=confirmations as u8 + 1 {
            add_suspicion(&mut fixture, tag);
        }
        assert_eq!(
            fixture.node.stats().suspicions_confirmed,
            confirmations as u64,
            "first suspicion is not a confirmation"
        );
        let end = down_at(fixture);
        assert!(is_about(end, micros), "{confirmations}: {end:?}");
    }
}

/// The shortened timeout counts from the start of the suspicion, so it may expire immediately.
/// Rule: SUS-9
#[test]
fn shortened_timeout_counts_from_start() {
    let mut fixture = fixture();
    add_suspicion(&mut fixture, 1);
    fixture.advance(seconds(30));
    add_suspicion(&mut fixture, 2);
    add_suspicion(&mut fixture, 3);
    assert_eq!(fixture.state(SUSPECT), Some(State::Suspect));
    fixture.advance(millis(0));
    assert_eq!(
        fixture.state(SUSPECT),
        Some(State::Down),
        "timeout of 20.4 s has elapsed"
    );
}

/// Duplicate and untagged suspicions do not count as confirmations.
/// Rule: SUS-10
#[test]
fn each_suspecting_member_counts_once() {
    let mut fixture = fixture();
    for tag in [7, 7, 0, 7, 0] {
        add_suspicion(&mut fixture, tag);
    }
    assert_eq!(fixture.node.stats().suspicions_confirmed, 0);
    assert!(is_about(down_at(fixture), TIMES[0]));

    let mut fixture = self::fixture();
    for tag in [0, 7, 0, 8] {
        add_suspicion(&mut fixture, tag);
    }
    assert_eq!(fixture.node.stats().suspicions_confirmed, 1);
    assert!(
        is_about(down_at(fixture), TIMES[1]),
        "untagged suspicion may duplicate either tag"
    );
}

/// Rule: SUS-10
#[test]
fn surplus_confirmation_is_not_gossiped() {
    let mut fixture = fixture();
    for tag in 1..=9 {
        add_suspicion(&mut fixture, tag);
    }
    assert_eq!(fixture.node.stats().suspicions_confirmed, 3);
    let packets = fixture.exchange(1, Message::Ping { number: 1 });
    assert_eq!(
        packets[0].tags,
        [4],
        "expected the tag of the last confirmation"
    );
}

/// Pings the node and returns the suspicion tag on its `Ack`, if the suspicion is still queued.
fn tag_sent(fixture: &mut Fixture) -> Option<u8> {
    let packets = fixture.exchange(1, Message::Ping { number: 1 });
    packets[0].tags.first().copied()
}

/// Each new confirmation is gossiped with the tag of the peer that raised it.
/// Rule: SUS-10
#[test]
fn confirmation_is_gossiped_with_tag() {
    let mut fixture = fixture();
    add_suspicion(&mut fixture, 5);
    let mut times = 0;
    while tag_sent(&mut fixture) == Some(5) {
        times += 1;
    }
    assert!(times > 0);
    add_suspicion(&mut fixture, 5);
    assert_eq!(
        tag_sent(&mut fixture),
        None,
        "duplicate should not be gossiped"
    );
    add_suspicion(&mut fixture, 6);
    for _ in 0..times {
        assert_eq!(tag_sent(&mut fixture), Some(6));
    }
    assert_eq!(tag_sent(&mut fixture), None);
}

/// Rule: SUS-10
#[test]
fn own_failed_probe_confirms_with_own_tag() {
    let config = config().with(|settings| {
        settings.probe_period = seconds(1);
        settings.probe_rtt = millis(400);
        // Failed probes must not slow down the round that visits every peer.
        settings.detector.local_health = None;
        // No suspicion may time out during this test.
        settings.suspicion = seconds(1_000).into();
    });
    let mut fixture = Fixture::new(&config.expect("valid config"), 9);
    // No peer acks, so all become suspect.
    add_suspicion(&mut fixture, 1);
    add_suspicion(&mut fixture, 1);
    assert_eq!(fixture.node.stats().suspicions_confirmed, 0);
    fixture.advance(seconds(40));
    assert_eq!(
        fixture.node.stats().suspicions_confirmed,
        1,
        "own probe should confirm exactly once"
    );
    let about_suspect = |packets: &support::wire::Packet<_>| {
        let index = packets
            .members
            .iter()
            .position(|member| member.id == id(SUSPECT))?;
        packets.tags.get(index).copied()
    };
    let packets = fixture.exchange(SUSPECT, Message::Ping { number: 1 });
    let ours = about_suspect(&packets[0]).expect("suspect is notified");
    assert!(ours > 1, "expected the local tag, got {ours}");
    // Every suspicion raised by this node carries the same tag.
    let packets = fixture.exchange(3, Message::Ping { number: 1 });
    let index = packets[0]
        .members
        .iter()
        .position(|member| member.id == id(3));
    assert_eq!(packets[0].tags[index.expect("told")], ours);
}

/// Rule: SUS-9
#[test]
fn refutation_resets_confirmation() {
    let mut fixture = fixture();
    for tag in 1..=3 {
        add_suspicion(&mut fixture, tag);
    }
    let refuted = [member(SUSPECT, 1, State::Alive)];
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &refuted), Ok(()));
    let again =
        packet(id(1), id(0), Message::Gossip).suspect(member(SUSPECT, 1, State::Suspect), 9);
    assert_eq!(fixture.deliver_packet(&again), Ok(()));
    assert!(is_about(down_at(fixture), TIMES[0]));
}

/// The minimum timeout applies from the start if fewer than three peers could confirm.
/// Rule: SUS-9
#[test]
fn small_cluster_has_short_suspicion() {
    // The suspect and the first peer to suspect it cannot confirm. The local node can.
    for (others, micros) in [(4, TIMES[0]), (3, TIMES[3])] {
        let mut fixture = Fixture::new(&config(), others);
        add_suspicion(&mut fixture, 1);
        assert!(is_about(down_at(fixture), micros), "{others}");
    }
}

/// With `decay` disabled, suspicions carry no tags and the timeout is fixed at `suspicion`.
/// Rule: SUS-9
#[test]
fn without_decay_no_tags_are_sent() {
    let config = config().with(|settings| settings.detector.decay = None);
    let mut fixture = Fixture::new(&config.expect("valid config"), 9);
    for tag in 1..=3 {
        add_suspicion(&mut fixture, tag);
    }
    let packets = fixture.exchange(1, Message::Ping { number: 1 });
    assert_eq!((packets[0].members.len(), packets[0].tags.len()), (1, 0));
    assert!(is_about(down_at(fixture), TIMES[3]));
}

/// Changes `decay` at run time.
fn switch(fixture: &mut Fixture, decay: Option<Decay>) {
    let config = config()
        .with(|settings| settings.detector.decay = decay)
        .expect("valid config");
    assert_eq!(fixture.node.set_config(fixture.now, config), Ok(()));
}

#[test]
fn disabling_clears_confirmations() {
    let mut fixture = fixture();
    add_suspicion(&mut fixture, 1);
    add_suspicion(&mut fixture, 2);
    assert_eq!(fixture.node.stats().suspicions_confirmed, 1);
    switch(&mut fixture, None);
    assert_eq!(
        tag_sent(&mut fixture),
        None,
        "tags should not be sent without decay"
    );
    switch(&mut fixture, Some(Decay::PAPER));
    add_suspicion(&mut fixture, 3);
    assert_eq!(
        fixture.node.stats().suspicions_confirmed,
        1,
        "earlier tags should be forgotten"
    );
    add_suspicion(&mut fixture, 4);
    assert_eq!(fixture.node.stats().suspicions_confirmed, 2);
    assert!(
        is_about(down_at(fixture), TIMES[1]),
        "existing deadline should be kept"
    );
}

/// Creates a node whose own probe has failed. Also returns the start of the suspicion and the
/// suspect.
fn suspecting() -> (Fixture, Instant, u16) {
    let config = config().with(|settings| {
        settings.probe_period = seconds(1);
        settings.probe_rtt = millis(400);
        settings.detector.local_health = None;
    });
    let mut fixture = Fixture::new(&config.expect("valid config"), 9);
    let (target, _) = fixture.next_probe();
    while fixture.state(target) == Some(State::Alive) {
        for sent in fixture.step() {
            if sent.header.dst != id(target) {
                fixture.ack_ping(&sent);
            }
        }
    }
    let start = fixture.now;
    // Stop probing other members.
    assert_eq!(fixture.node.set_config(fixture.now, self::config()), Ok(()));
    (fixture, start, target)
}

/// Rule: SUS-9
#[test]
fn own_suspicion_is_shortened_too() {
    for (confirmations, micros) in TIMES.into_iter().enumerate() {
        let (mut fixture, start, target) = suspecting();
        for tag in 1..=confirmations as u8 {
            let packets = packet(id(if target == 1 { 2 } else { 1 }), id(0), Message::Gossip)
                .suspect(member(target, 0, State::Suspect), tag);
            assert_eq!(fixture.deliver_packet(&packets), Ok(()));
        }
        while fixture.state(target) == Some(State::Suspect) {
            fixture.step();
        }
        assert!(
            is_about(fixture.now, start.as_micros() + micros),
            "{confirmations}"
        );
    }
}
