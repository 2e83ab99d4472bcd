//! Longer suspicion timeouts for members that have returned from `Down`.

use crate::support;

use foca_core::{Config, Message, State};
use support::fixture::Stage;
use support::{life, member, seconds};

/// Creates a node with a ten-second suspicion timeout.
fn stage(patience: bool) -> Stage {
    let config = Config::simple().with(|it| {
        it.suspicion = seconds(10).into();
        it.detector.patience = patience;
    });
    Stage::new(&config.expect("valid"), 5).acquainted()
}

fn hear(stage: &mut Stage, incarnation: u32, state: State) {
    let news = [member(2, incarnation, state)];
    assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
    stage.said();
}

/// Suspects member 2 and returns whether it is declared down after exactly `duration` seconds.
fn lasts(stage: &mut Stage, incarnation: u32, duration: u64) -> bool {
    hear(stage, incarnation, State::Suspect);
    stage.pass_in_peace(seconds(duration) - support::millis(1));
    let not_less = stage.state(2) == Some(State::Suspect);
    stage.pass_in_peace(support::millis(2));
    not_less && stage.state(2) == Some(State::Down)
}

/// Each return from `Down` doubles the member's suspicion timeout, up to four times the base value.
/// Rule: CHK-8
#[test]
fn each_return_doubles_suspicion() {
    let mut stage = stage(true);
    for (incarnation, duration) in [(0, 10), (1, 20), (2, 40), (3, 40), (4, 40)] {
        assert!(lasts(&mut stage, incarnation, duration), "{incarnation}");
        hear(&mut stage, incarnation + 1, State::Alive);
    }
}

/// With `patience` disabled, a member that returned from `Down` gets the base suspicion timeout.
/// Rule: CHK-8
#[test]
fn without_patience_nothing_doubles() {
    let mut stage = stage(false);
    for incarnation in 0..3 {
        assert!(lasts(&mut stage, incarnation, 10), "{incarnation}");
        hear(&mut stage, incarnation + 1, State::Alive);
    }
}

/// Rule: CHK-8
#[test]
fn new_generation_has_usual_suspicion() {
    let mut stage = stage(true);
    assert!(lasts(&mut stage, 0, 10));
    let next = foca_core::Member::alive(life(2, 1));
    assert_eq!(stage.tell_with(1, Message::Gossip, &[next]), Ok(()));
    stage.said();
    let suspect = foca_core::Member {
        state: State::Suspect,
        ..next
    };
    assert_eq!(stage.tell_with(1, Message::Gossip, &[suspect]), Ok(()));
    stage.pass_in_peace(seconds(10) + support::millis(1));
    assert_eq!(stage.state(2), Some(State::Down));
}

/// One doubling of the suspicion timeout expires after 600 probe periods.
/// Rule: CHK-8
#[test]
fn doubling_ends_in_time() {
    let mut stage = stage(true);
    assert!(lasts(&mut stage, 0, 10));
    hear(&mut stage, 1, State::Alive);
    stage.pass_in_peace(stage.node.config().probe_period * 600);
    assert!(lasts(&mut stage, 1, 10));
}

/// Disabling `patience` also resets the timeout of members that returned earlier.
/// Rule: CHK-8
#[test]
fn switching_off_holds_at_once() {
    let mut stage = stage(true);
    assert!(lasts(&mut stage, 0, 10));
    hear(&mut stage, 1, State::Alive);
    let off = stage.node.config().with(|it| it.detector.patience = false);
    let result = stage.node.set_config(stage.now, off.expect("valid"));
    assert_eq!(result, Ok(()));
    assert!(lasts(&mut stage, 1, 10));
}
