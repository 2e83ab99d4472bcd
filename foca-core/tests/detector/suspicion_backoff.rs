//! Longer suspicion timeouts for members that have returned from `Down`.

use crate::support;

use foca_core::{Config, Message, State};
use support::fixture::Fixture;
use support::{id_gen, member, seconds};

/// Creates a node with a ten-second suspicion timeout.
fn fixture(patience: bool) -> Fixture {
    let config = Config::simple().with(|settings| {
        settings.suspicion = seconds(10).into();
        settings.detector.patience = patience;
    });
    Fixture::new(&config.expect("valid config"), 5).with_verified_peers()
}

fn gossip_record(fixture: &mut Fixture, incarnation: u32, state: State) {
    let updates = [member(2, incarnation, state)];
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
    fixture.drain_sent();
}

/// Suspects member 2 and returns whether it is declared down after exactly `duration` seconds.
fn lasts(fixture: &mut Fixture, incarnation: u32, duration: u64) -> bool {
    gossip_record(fixture, incarnation, State::Suspect);
    fixture.advance_acking(seconds(duration) - support::millis(1));
    let not_less = fixture.state(2) == Some(State::Suspect);
    fixture.advance_acking(support::millis(2));
    not_less && fixture.state(2) == Some(State::Down)
}

/// Each return from `Down` doubles the member's suspicion timeout, up to four times the base value.
/// Rule: CHK-8
#[test]
fn each_return_doubles_suspicion() {
    let mut fixture = fixture(true);
    for (incarnation, duration) in [(0, 10), (1, 20), (2, 40), (3, 40), (4, 40)] {
        assert!(lasts(&mut fixture, incarnation, duration), "{incarnation}");
        gossip_record(&mut fixture, incarnation + 1, State::Alive);
    }
}

/// With `patience` disabled, a member that returned from `Down` gets the base suspicion timeout.
/// Rule: CHK-8
#[test]
fn backoff_can_be_disabled() {
    let mut fixture = fixture(false);
    for incarnation in 0..3 {
        assert!(lasts(&mut fixture, incarnation, 10), "{incarnation}");
        gossip_record(&mut fixture, incarnation + 1, State::Alive);
    }
}

/// Rule: CHK-8
#[test]
fn new_generation_resets_backoff() {
    let mut fixture = fixture(true);
    assert!(lasts(&mut fixture, 0, 10));
    let next = foca_core::Member::alive(id_gen(2, 1));
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &[next]), Ok(()));
    fixture.drain_sent();
    let suspect = foca_core::Member {
        state: State::Suspect,
        ..next
    };
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &[suspect]), Ok(()));
    fixture.advance_acking(seconds(10) + support::millis(1));
    assert_eq!(fixture.state(2), Some(State::Down));
}

/// One doubling of the suspicion timeout expires after 600 probe periods.
/// Rule: CHK-8
#[test]
fn backoff_expires() {
    let mut fixture = fixture(true);
    assert!(lasts(&mut fixture, 0, 10));
    gossip_record(&mut fixture, 1, State::Alive);
    fixture.advance_acking(fixture.node.config().probe_period * 600);
    assert!(lasts(&mut fixture, 1, 10));
}

/// Disabling `patience` also resets the timeout of members that returned earlier.
/// Rule: CHK-8
#[test]
fn disabling_resets_backoff() {
    let mut fixture = fixture(true);
    assert!(lasts(&mut fixture, 0, 10));
    gossip_record(&mut fixture, 1, State::Alive);
    let off = fixture
        .node
        .config()
        .with(|settings| settings.detector.patience = false);
    let result = fixture
        .node
        .set_config(fixture.now, off.expect("valid config"));
    assert_eq!(result, Ok(()));
    assert!(lasts(&mut fixture, 1, 10));
}
