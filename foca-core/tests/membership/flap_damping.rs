//! Flap damping, which temporarily suppresses a member that refutes too often.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Damping, Event, Member, Message, State};
use foca_sim_network::Access;
use support::anti_entropy::{Entry, compare, gone};
use support::fixture::Stage;
use support::{addr, announce, events, formed, id, life, member, node, seconds, state};

const REFUTATIONS_MAX: u32 = 2;
const FORGIVEN_EVERY: Duration = seconds(100);
const OUT: Duration = seconds(500);

fn damping() -> Damping {
    let mut damping = Damping::default();
    damping.refutations_max = REFUTATIONS_MAX as u8;
    damping.forgiven_every = FORGIVEN_EVERY;
    damping.out = OUT;
    damping
}

fn config() -> Config {
    let config = Config::simple().with(|it| it.detector.damping = Some(damping()));
    config.expect("valid")
}

fn stage() -> Stage {
    Stage::new(&config(), 8).acquainted()
}

fn hear(stage: &mut Stage, news: Member<support::Id>) {
    assert_eq!(stage.tell_with(1, Message::Gossip, &[news]), Ok(()));
    stage.said();
}

/// Delivers `times` refutations by a member, two seconds apart, starting at incarnation `from`.
fn refute(stage: &mut Stage, name: u16, from: u32, times: u32) {
    for incarnation in from..from + times {
        hear(stage, member(name, incarnation, State::Alive));
        stage.pass_in_peace(seconds(2));
    }
}

/// Creates a node that has suppressed `id(2)` at incarnation 3.
fn put_out() -> Stage {
    let mut stage = stage();
    refute(&mut stage, 2, 1, REFUTATIONS_MAX + 1);
    assert_eq!(stage.state(2), Some(State::Down));
    while stage.node.poll_event().is_some() {}
    stage
}

/// Rule: DAMP-1, DAMP-2
#[test]
fn no_preset_damps_members() {
    for config in [
        Config::simple(),
        Config::lan(),
        Config::wan(),
        Config::local(),
    ] {
        assert_eq!(config.detector.damping, None);
    }
    let mut stage = Stage::new(&Config::simple(), 8).acquainted();
    refute(&mut stage, 2, 1, 50);
    assert_eq!(stage.state(2), Some(State::Alive));
}

/// A member that refutes more than `refutations_max` times is declared down.
/// Rule: DAMP-1, DAMP-2
#[test]
fn too_many_refutations_suppress_member() {
    let mut stage = stage();
    refute(&mut stage, 2, 1, REFUTATIONS_MAX);
    assert_eq!(stage.state(2), Some(State::Alive));
    while stage.node.poll_event().is_some() {}
    hear(&mut stage, member(2, 3, State::Suspect));
    assert_eq!(stage.state(2), Some(State::Down));
    let told: Vec<_> = std::iter::from_fn(|| stage.node.poll_event()).collect();
    assert_eq!(
        told,
        [Event::MemberSuspect(id(2)), Event::MemberDown(id(2))]
    );
    assert_eq!(stage.node.stats().members_damped, 1);
    let known = stage.node.member(&addr(2)).map(|it| it.incarnation);
    assert_eq!(known, Some(3));
}

/// Refuting a `Down` counts too, so a node that missed one refutation still suppresses the member.
/// Rule: DAMP-2
#[test]
fn refutation_of_down_counts_too() {
    let mut stage = stage();
    refute(&mut stage, 2, 1, REFUTATIONS_MAX);
    hear(&mut stage, member(2, 3, State::Down));
    hear(&mut stage, member(2, 4, State::Alive));
    assert_eq!(stage.state(2), Some(State::Down));
}

/// Refutations spaced by `forgiven_every` never add up, and a burst of refutations counts as one.
/// Rule: DAMP-1, DAMP-2
#[test]
fn rare_refutations_are_forgiven() {
    let mut stage = stage();
    for incarnation in 1..20 {
        hear(&mut stage, member(2, incarnation, State::Alive));
        stage.pass_in_peace(FORGIVEN_EVERY);
    }
    // Skipped incarnations may be old, and many peers suspect a member at once after a partition.
    for incarnation in [1_000, 1_001, 1_002, 9_000] {
        hear(&mut stage, member(3, incarnation, State::Alive));
    }
    assert_eq!([2, 3].map(|it| stage.state(it)), [Some(State::Alive); 2]);
}

/// A suppressed member stays down at any incarnation until the suppression expires.
/// Rule: DAMP-3
#[test]
fn suppressed_member_stays_down() {
    let mut stage = put_out();
    hear(&mut stage, member(2, 9, State::Alive));
    assert_eq!(stage.tell(2, Message::Gossip), Ok(()));
    stage.pass_in_peace(OUT - seconds(5));
    hear(&mut stage, member(2, 10, State::Suspect));
    assert_eq!(stage.state(2), Some(State::Down));
    assert_eq!(stage.node.stats().damped_ignored, 3);
    stage.pass_in_peace(seconds(5));
    assert_eq!(stage.state(2), Some(State::Down));
    // The member has to exceed the incarnation that it reached while suppressed.
    hear(&mut stage, member(2, 10, State::Alive));
    assert_eq!(stage.state(2), Some(State::Down));
    hear(&mut stage, member(2, 11, State::Alive));
    assert_eq!(stage.state(2), Some(State::Alive));
}

/// Rule: DAMP-4
#[test]
fn suppressed_member_gets_ack_only() {
    let mut stage = put_out();
    hear(&mut stage, member(4, 1, State::Suspect));
    let said = stage.ask(2, Message::Ping { number: 5 });
    let [ack] = &said[..] else {
        panic!("an `Ack` and nothing else: {said:?}");
    };
    assert_eq!(ack.header.message, Message::Ack { number: 5 });
    assert_eq!(ack.members, []);
    for message in [
        Message::Gossip,
        Message::Announce { nonce: 1, proof: 0 },
        Message::PingReq {
            target: id(3),
            number: 6,
        },
    ] {
        assert_eq!(stage.ask(2, message), []);
    }
}

/// Updates and `TurnUndead` messages from a suppressed member are ignored.
/// Rule: DAMP-4
#[test]
fn suppressed_member_is_not_heard() {
    let mut stage = put_out();
    let news = [member(3, 0, State::Down), member(0, 7, State::Suspect)];
    assert_eq!(stage.tell_with(2, Message::Gossip, &news), Ok(()));
    let told = Message::TurnUndead { echo: 0 };
    let suspicion = [member(0, 7, State::Down)];
    assert_eq!(stage.tell_with(2, told, &suspicion), Ok(()));
    assert_eq!(stage.state(3), Some(State::Alive));
    assert_eq!(stage.node.incarnation(), 0);
}

/// The datagram that triggers a suppression is itself handled as coming from a suppressed member.
/// Rule: DAMP-4
#[test]
fn suppressing_datagram_gets_ack_only() {
    let mut stage = stage();
    refute(&mut stage, 2, 1, REFUTATIONS_MAX);
    let last = Message::Ping { number: 5 };
    let last = support::wire::packet(id(2), id(0), last).incarnation(REFUTATIONS_MAX + 1);
    let last = last.members([member(3, 0, State::Suspect)]);
    assert_eq!(stage.tell_packet(&last), Ok(()));
    assert_eq!(stage.state(2), Some(State::Down));
    assert_eq!(stage.state(3), Some(State::Alive));
    let said = stage.said();
    let to_it: Vec<_> = said.iter().filter(|it| it.header.dst == id(2)).collect();
    let [ack] = &to_it[..] else {
        panic!("an `Ack` and nothing else: {to_it:?}");
    };
    assert_eq!(ack.header.message, Message::Ack { number: 5 });
    assert_eq!(ack.members, []);
}

/// A suppressed member can leave, and its tombstone then has the normal lifetime.
/// Rule: DAMP-5
#[test]
fn suppressed_member_can_leave() {
    let mut stage = put_out();
    let kept = config().forget_after.expect("some time");
    assert!(kept > OUT);
    hear(&mut stage, member(2, 3, State::Left));
    stage.pass_in_peace(OUT + seconds(10));
    assert_eq!(stage.state(2), Some(State::Left));
}

/// A suppressed member's tombstone does not adopt a peer's shorter lifetime, or the member could
/// rejoin as new.
/// Rule: DAMP-5
#[test]
fn suppressed_member_is_not_forgotten_with_others() {
    let mut stage = put_out();
    let news = vec![gone(id(2), 9, State::Down, 5)];
    let question = compare(id(1), id(0), (0, 9), &[Entry::Members((0, 0), news)]);
    assert_eq!(stage.tell_packet(&question), Ok(()));
    stage.pass_in_peace(seconds(10));
    assert_eq!(stage.state(2), Some(State::Down));
}

/// Rule: DAMP-3
#[test]
fn new_generation_ends_suppression() {
    let mut stage = put_out();
    hear(&mut stage, Member::alive(life(2, 1)));
    assert_eq!(stage.state(2), Some(State::Alive));
    refute(&mut stage, 2, 1, 1);
    assert_eq!(stage.state(2), Some(State::Alive));
}

/// Rule: DAMP-5
#[test]
fn suppression_ends_without_the_setting() {
    let mut stage = put_out();
    let without = Config::simple();
    assert_eq!(stage.node.set_config(stage.now, without), Ok(()));
    hear(&mut stage, member(2, 4, State::Alive));
    assert_eq!(stage.state(2), Some(State::Alive));
}

/// The refutation by which a suppressed member returns does not suppress it again, but the next
/// refutation does.
/// Rule: DAMP-5
#[test]
fn return_after_suppression_is_allowed() {
    let config = config().with(|it| {
        let damping = it.detector.damping.as_mut().expect("switched on");
        damping.forgiven_every = OUT * 100;
    });
    let mut stage = Stage::new(&config.expect("valid"), 8).acquainted();
    refute(&mut stage, 2, 1, REFUTATIONS_MAX + 1);
    stage.pass_in_peace(OUT);
    refute(&mut stage, 2, 4, 1);
    assert_eq!(stage.state(2), Some(State::Alive));
    refute(&mut stage, 2, 5, 1);
    assert_eq!(stage.state(2), Some(State::Down));
}

/// No member is suppressed while many are refuting, because the network is then the likely cause.
/// Rule: DAMP-6
#[test]
fn many_refuting_members_stay() {
    let mut stage = stage();
    // The threshold is a quarter of nine members, which rounds down to two.
    for incarnation in 1..20 {
        for name in [2, 3, 4] {
            hear(&mut stage, member(name, incarnation, State::Alive));
        }
        stage.pass_in_peace(seconds(2));
    }
    let states = [2, 3, 4].map(|it| stage.state(it));
    assert_eq!(states, [Some(State::Alive); 3]);
    let stats = stage.node.stats();
    assert_eq!(
        (stats.members_damped, stats.dampings_refused > 0),
        (0, true)
    );
}

/// Rule: DAMP-6
#[test]
fn watched_max_bounds_counted_members() {
    let config = config().with(|it| {
        let damping = it.detector.damping.as_mut().expect("switched on");
        damping.watched_max = 2;
        damping.percent_max = 100;
    });
    let mut stage = Stage::new(&config.expect("valid"), 8).acquainted();
    for name in 2..=6 {
        refute(&mut stage, name, 1, 4);
    }
    // The first member is suppressed, the second exceeds the limit, and the rest are not tracked.
    assert_eq!(stage.node.stats().members_damped, 1);
    assert_eq!(stage.node.stats().dampings_refused, 2);
    assert_eq!(stage.node.stats().watches_refused, 12);
}

/// Rule: DAMP-6
#[test]
fn last_active_member_is_not_suppressed() {
    let mut stage = Stage::new(&config(), 1).acquainted();
    for incarnation in 1..20 {
        hear(&mut stage, member(1, incarnation, State::Alive));
        stage.pass_in_peace(seconds(2));
    }
    assert_eq!(stage.state(1), Some(State::Alive));
}

/// A node that becomes isolated lifts its suppressions.
/// Rule: DAMP-7
#[test]
fn isolated_node_lifts_suppression() {
    let mut stage = put_out();
    for name in [3, 4, 5, 6, 7, 8, 1] {
        hear(&mut stage, member(name, 0, State::Left));
    }
    assert_eq!(stage.node.members().len(), 0);
    // The node's own `Down` declaration is void, so the same incarnation is accepted.
    stage.node.merge(stage.now, [member(2, 3, State::Alive)]);
    assert_eq!(stage.state(2), Some(State::Alive));
}

/// A member with 80% inbound loss for twenty minutes is suppressed by all peers, and readmitted
/// after its link recovers.
/// Rule: DAMP-2, DAMP-3, DAMP-5
#[test]
fn all_members_suppress_the_same_member() {
    let config = Config::lan().with(|it| {
        let mut damping = Damping::default();
        damping.out = seconds(1_800);
        it.detector.damping = Some(damping);
    });
    let config = config.expect("valid");
    let mut network = formed(20, &config, 3, id);
    let lossy = Access {
        loss_in_per_million: 800_000,
        ..Access::default()
    };
    network.set_access(&addr(5), lossy);
    network.run_for(seconds(900));
    let healthy = || (0..20).filter(|name| *name != 5);
    let out_at = |network: &support::Cluster, name| state(network, name, 5) == Some(State::Down);
    assert!(healthy().all(|name| out_at(&network, name)));

    // A new member has not seen the earlier flapping.
    network.insert(addr(20), node(id(20), config, 99));
    announce(&mut network, 20, 0);
    network.run_for(seconds(300));
    assert!(healthy().chain([20]).all(|name| out_at(&network, name)));

    network.set_access(&addr(5), Access::default());
    network.run_for(seconds(2_700));
    assert!(foca_sim_network::cluster::views_complete(&network));
    for name in healthy().chain([20]) {
        let told = events(&mut network, name);
        let is_wrong = |event: &Event<_>| matches!(event, Event::MemberDown(it) if *it != id(5));
        assert!(!told.iter().any(is_wrong), "{name}");
    }
}
