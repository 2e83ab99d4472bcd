//! Flap damping, which temporarily suppresses a member that refutes too often.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Damping, Event, Member, Message, State};
use foca_sim_network::Access;
use support::anti_entropy::{Entry, compare, tombstone};
use support::fixture::Fixture;
use support::{addr, announce, events, form_cluster, id, id_gen, member, node, seconds, state};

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
    Config::simple()
        .with(|settings| settings.detector.damping = Some(damping()))
        .expect("valid config")
}

fn fixture() -> Fixture {
    Fixture::new(&config(), 8).with_verified_peers()
}

fn gossip_record(fixture: &mut Fixture, update: Member<support::Id>) {
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &[update]), Ok(()));
    fixture.drain_sent();
}

/// Delivers `times` refutations by a member, two seconds apart, starting at incarnation `from`.
fn refute(fixture: &mut Fixture, index: u16, from: u32, times: u32) {
    for incarnation in from..from + times {
        gossip_record(fixture, member(index, incarnation, State::Alive));
        fixture.advance_acking(seconds(2));
    }
}

/// Creates a node that has suppressed `id(2)` at incarnation 3.
fn suppressed() -> Fixture {
    let mut fixture = fixture();
    refute(&mut fixture, 2, 1, REFUTATIONS_MAX + 1);
    assert_eq!(fixture.state(2), Some(State::Down));
    while fixture.node.poll_event().is_some() {}
    fixture
}

/// Rule: DAMP-1, DAMP-2
#[test]
fn damping_is_off_by_default() {
    for config in [
        Config::simple(),
        Config::lan(),
        Config::wan(),
        Config::local(),
    ] {
        assert_eq!(config.detector.damping, None);
    }
    let mut fixture = Fixture::new(&Config::simple(), 8).with_verified_peers();
    refute(&mut fixture, 2, 1, 50);
    assert_eq!(fixture.state(2), Some(State::Alive));
}

/// A member that refutes more than `refutations_max` times is declared down.
/// Rule: DAMP-1, DAMP-2
#[test]
fn too_many_refutations_suppress_member() {
    let mut fixture = fixture();
    refute(&mut fixture, 2, 1, REFUTATIONS_MAX);
    assert_eq!(fixture.state(2), Some(State::Alive));
    while fixture.node.poll_event().is_some() {}
    gossip_record(&mut fixture, member(2, 3, State::Suspect));
    assert_eq!(fixture.state(2), Some(State::Down));
    let events: Vec<_> = std::iter::from_fn(|| fixture.node.poll_event()).collect();
    assert_eq!(
        events,
        [Event::MemberSuspect(id(2)), Event::MemberDown(id(2))]
    );
    assert_eq!(fixture.node.stats().members_damped, 1);
    let known = fixture
        .node
        .member(&addr(2))
        .map(|member| member.incarnation);
    assert_eq!(known, Some(3));
}

/// Refuting a `Down` counts too, so a node that missed one refutation still suppresses the member.
/// Rule: DAMP-2
#[test]
fn refutation_of_down_counts_too() {
    let mut fixture = fixture();
    refute(&mut fixture, 2, 1, REFUTATIONS_MAX);
    gossip_record(&mut fixture, member(2, 3, State::Down));
    gossip_record(&mut fixture, member(2, 4, State::Alive));
    assert_eq!(fixture.state(2), Some(State::Down));
}

/// Refutations spaced by `forgiven_every` never add up, and a burst of refutations counts as one.
/// Rule: DAMP-1, DAMP-2
#[test]
fn rare_refutations_are_forgiven() {
    let mut fixture = fixture();
    for incarnation in 1..20 {
        gossip_record(&mut fixture, member(2, incarnation, State::Alive));
        fixture.advance_acking(FORGIVEN_EVERY);
    }
    // Skipped incarnations may be old, and many peers suspect a member at once after a partition.
    for incarnation in [1_000, 1_001, 1_002, 9_000] {
        gossip_record(&mut fixture, member(3, incarnation, State::Alive));
    }
    assert_eq!([2, 3].map(|n| fixture.state(n)), [Some(State::Alive); 2]);
}

/// A suppressed member stays down at any incarnation until the suppression expires.
/// Rule: DAMP-3
#[test]
fn suppressed_member_stays_down() {
    let mut fixture = suppressed();
    gossip_record(&mut fixture, member(2, 9, State::Alive));
    assert_eq!(fixture.deliver(2, Message::Gossip), Ok(()));
    fixture.advance_acking(OUT - seconds(5));
    gossip_record(&mut fixture, member(2, 10, State::Suspect));
    assert_eq!(fixture.state(2), Some(State::Down));
    assert_eq!(fixture.node.stats().damped_ignored, 3);
    fixture.advance_acking(seconds(5));
    assert_eq!(fixture.state(2), Some(State::Down));
    // The member has to exceed the incarnation that it reached while suppressed.
    gossip_record(&mut fixture, member(2, 10, State::Alive));
    assert_eq!(fixture.state(2), Some(State::Down));
    gossip_record(&mut fixture, member(2, 11, State::Alive));
    assert_eq!(fixture.state(2), Some(State::Alive));
}

/// Rule: DAMP-4
#[test]
fn suppressed_member_gets_ack_only() {
    let mut fixture = suppressed();
    gossip_record(&mut fixture, member(4, 1, State::Suspect));
    let sent = fixture.exchange(2, Message::Ping { number: 5 });
    let [ack] = &sent[..] else {
        panic!("expected a single Ack, got {sent:?}");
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
        assert_eq!(fixture.exchange(2, message), []);
    }
}

/// Updates and `TurnUndead` messages from a suppressed member are ignored.
/// Rule: DAMP-4
#[test]
fn suppressed_member_is_ignored() {
    let mut fixture = suppressed();
    let updates = [member(3, 0, State::Down), member(0, 7, State::Suspect)];
    assert_eq!(fixture.deliver_with(2, Message::Gossip, &updates), Ok(()));
    let records = Message::TurnUndead { echo: 0 };
    let suspicion = [member(0, 7, State::Down)];
    assert_eq!(fixture.deliver_with(2, records, &suspicion), Ok(()));
    assert_eq!(fixture.state(3), Some(State::Alive));
    assert_eq!(fixture.node.incarnation(), 0);
}

/// The datagram that triggers a suppression is itself handled as coming from a suppressed member.
/// Rule: DAMP-4
#[test]
fn suppressing_datagram_gets_ack_only() {
    let mut fixture = fixture();
    refute(&mut fixture, 2, 1, REFUTATIONS_MAX);
    let last = Message::Ping { number: 5 };
    let last = support::wire::packet(id(2), id(0), last)
        .incarnation(REFUTATIONS_MAX + 1)
        .members([member(3, 0, State::Suspect)]);
    assert_eq!(fixture.deliver_packet(&last), Ok(()));
    assert_eq!(fixture.state(2), Some(State::Down));
    assert_eq!(fixture.state(3), Some(State::Alive));
    let sent = fixture.drain_sent();
    let to_suppressed: Vec<_> = sent
        .iter()
        .filter(|packet| packet.header.dst == id(2))
        .collect();
    let [ack] = &to_suppressed[..] else {
        panic!("expected a single Ack, got {to_suppressed:?}");
    };
    assert_eq!(ack.header.message, Message::Ack { number: 5 });
    assert_eq!(ack.members, []);
}

/// A suppressed member can leave, and its tombstone then has the normal lifetime.
/// Rule: DAMP-5
#[test]
fn suppressed_member_can_leave() {
    let mut fixture = suppressed();
    let kept = config().forget_after.expect("`forget_after` is set");
    assert!(kept > OUT);
    gossip_record(&mut fixture, member(2, 3, State::Left));
    fixture.advance_acking(OUT + seconds(10));
    assert_eq!(fixture.state(2), Some(State::Left));
}

/// A suppressed member's tombstone does not adopt a peer's shorter lifetime, or the member could
/// rejoin as new.
/// Rule: DAMP-5
#[test]
fn suppression_outlives_peer_tombstone() {
    let mut fixture = suppressed();
    let updates = vec![tombstone(id(2), 9, State::Down, 5)];
    let request = compare(id(1), id(0), (0, 9), &[Entry::Members((0, 0), updates)]);
    assert_eq!(fixture.deliver_packet(&request), Ok(()));
    fixture.advance_acking(seconds(10));
    assert_eq!(fixture.state(2), Some(State::Down));
}

/// Rule: DAMP-3
#[test]
fn new_generation_ends_suppression() {
    let mut fixture = suppressed();
    gossip_record(&mut fixture, Member::alive(id_gen(2, 1)));
    assert_eq!(fixture.state(2), Some(State::Alive));
    refute(&mut fixture, 2, 1, 1);
    assert_eq!(fixture.state(2), Some(State::Alive));
}

/// Rule: DAMP-5
#[test]
fn suppression_ends_without_the_setting() {
    let mut fixture = suppressed();
    let without = Config::simple();
    assert_eq!(fixture.node.set_config(fixture.now, without), Ok(()));
    gossip_record(&mut fixture, member(2, 4, State::Alive));
    assert_eq!(fixture.state(2), Some(State::Alive));
}

/// The refutation by which a suppressed member returns does not suppress it again, but the next
/// refutation does.
/// Rule: DAMP-5
#[test]
fn return_after_suppression_is_allowed() {
    let config = config().with(|settings| {
        let damping = settings
            .detector
            .damping
            .as_mut()
            .expect("damping is enabled");
        damping.forgiven_every = OUT * 100;
    });
    let mut fixture = Fixture::new(&config.expect("valid config"), 8).with_verified_peers();
    refute(&mut fixture, 2, 1, REFUTATIONS_MAX + 1);
    fixture.advance_acking(OUT);
    refute(&mut fixture, 2, 4, 1);
    assert_eq!(fixture.state(2), Some(State::Alive));
    refute(&mut fixture, 2, 5, 1);
    assert_eq!(fixture.state(2), Some(State::Down));
}

/// No member is suppressed while many are refuting, because the network is then the likely cause.
/// Rule: DAMP-6
#[test]
fn widespread_refutations_are_not_damped() {
    let mut fixture = fixture();
    // The threshold is a quarter of nine members, which rounds down to two.
    for incarnation in 1..20 {
        for index in [2, 3, 4] {
            gossip_record(&mut fixture, member(index, incarnation, State::Alive));
        }
        fixture.advance_acking(seconds(2));
    }
    let states = [2, 3, 4].map(|n| fixture.state(n));
    assert_eq!(states, [Some(State::Alive); 3]);
    let stats = fixture.node.stats();
    assert_eq!(
        (stats.members_damped, stats.dampings_refused > 0),
        (0, true)
    );
}

/// Rule: DAMP-6
#[test]
fn watched_max_limits_counted_members() {
    let config = config().with(|settings| {
        let damping = settings
            .detector
            .damping
            .as_mut()
            .expect("damping is enabled");
        damping.watched_max = 2;
        damping.percent_max = 100;
    });
    let mut fixture = Fixture::new(&config.expect("valid config"), 8).with_verified_peers();
    for index in 2..=6 {
        refute(&mut fixture, index, 1, 4);
    }
    // The first member is suppressed, the second exceeds the limit, and the rest are not tracked.
    assert_eq!(fixture.node.stats().members_damped, 1);
    assert_eq!(fixture.node.stats().dampings_refused, 2);
    assert_eq!(fixture.node.stats().watches_refused, 12);
}

/// Rule: DAMP-6
#[test]
fn last_active_member_is_not_suppressed() {
    let mut fixture = Fixture::new(&config(), 1).with_verified_peers();
    for incarnation in 1..20 {
        gossip_record(&mut fixture, member(1, incarnation, State::Alive));
        fixture.advance_acking(seconds(2));
    }
    assert_eq!(fixture.state(1), Some(State::Alive));
}

/// A node that becomes isolated lifts its suppressions.
/// Rule: DAMP-7
#[test]
fn isolated_node_lifts_suppression() {
    let mut fixture = suppressed();
    for index in [3, 4, 5, 6, 7, 8, 1] {
        gossip_record(&mut fixture, member(index, 0, State::Left));
    }
    assert_eq!(fixture.node.members().len(), 0);
    // The node's own `Down` declaration is void, so the same incarnation is accepted.
    fixture
        .node
        .merge(fixture.now, [member(2, 3, State::Alive)]);
    assert_eq!(fixture.state(2), Some(State::Alive));
}

/// A member with 80% inbound loss for fifteen minutes is suppressed by all peers, and readmitted
/// once its link has recovered and the suppression has ended.
/// Rule: DAMP-2, DAMP-3, DAMP-5
#[test]
fn all_members_suppress_the_same_member() {
    let config = Config::lan()
        .with(|settings| {
            let mut damping = Damping::default();
            damping.out = seconds(1_800);
            settings.detector.damping = Some(damping);
        })
        .expect("valid config");
    let mut network = form_cluster(20, &config, 3, id);
    let lossy = Access {
        loss_in_per_million: 800_000,
        ..Access::default()
    };
    network.set_access(&addr(5), lossy);
    network.run_for(seconds(900));
    let healthy = || (0..20).filter(|index| *index != 5);
    let is_down_at =
        |network: &support::Cluster, index| state(network, index, 5) == Some(State::Down);
    assert!(healthy().all(|index| is_down_at(&network, index)));

    // A new member has not seen the earlier flapping. The link recovers first, because loss would
    // keep the two from meeting for a random time.
    network.set_access(&addr(5), Access::default());
    network.insert(addr(20), node(id(20), config, 99));
    announce(&mut network, 20, 0);
    let has_suppressed = |network: &support::Cluster| {
        let newcomer = network.machine(&addr(20)).expect("a member");
        newcomer.stats().members_damped == 1
    };
    assert!(network.run_until_condition(network.now() + seconds(600), has_suppressed));
    assert!(
        healthy()
            .chain([20])
            .all(|index| is_down_at(&network, index))
    );

    network.run_for(seconds(2_700));
    assert!(foca_sim_network::cluster::views_complete(&network));
    for index in healthy().chain([20]) {
        let reported = events(&mut network, index);
        let is_wrong =
            |event: &Event<_>| matches!(event, Event::MemberDown(peer) if *peer != id(5));
        assert!(!reported.iter().any(is_wrong), "{index}");
    }
}
