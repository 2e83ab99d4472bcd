//! Applying records received through anti-entropy.

use crate::support;

use foca_core::{Config, Event, Member, Message, State};
use support::anti_entropy::{Entry, FULL_RANGE, NEVER, Record, alive, compare, tombstone};
use support::fixture::{Fixture, receivers};
use support::view::View;
use support::wire::Packet;
use support::{Id, id, id_gen, member, millis, seconds};

use State::{Alive, Down, Left, Suspect};

/// Creates a node that neither probes nor gossips for an hour.
fn idle_fixture(others: u16) -> Fixture {
    let config = Config::lan().with(|settings| {
        settings.probe_period = seconds(3_600);
        settings.periodic_gossip = None;
        settings.periodic_announce_to_down = None;
    });
    Fixture::new(&config.expect("valid config"), others)
}

/// Delivers `records` in a `Compare` from `id(1)` and returns the packets sent in response.
fn deliver_records(fixture: &mut Fixture, records: Vec<Record<Id>>) -> Vec<Packet<Id>> {
    let request = compare(id(1), id(0), (0, 9), &[Entry::Members((0, 0), records)]);
    assert_eq!(fixture.deliver_packet(&request), Ok(()));
    fixture.drain_sent()
}

/// Requests the full range and returns the records in the node's response.
fn fetch_records(fixture: &mut Fixture) -> Vec<Record<Id>> {
    let padding = vec![Entry::Split((1, 2)); 100];
    let entries = [&[Entry::Members(FULL_RANGE, vec![])], &padding[..]].concat();
    let request = compare(id(1), id(0), (0, 9), &entries);
    assert_eq!(fixture.deliver_packet(&request), Ok(()));
    let response = fixture.drain_sent().remove(0).body().entries.remove(0);
    let Entry::Members(FULL_RANGE, records) = response else {
        panic!("{response:?}")
    };
    records
}

/// A tombstone for an active member only makes it suspect. The member is notified immediately so
/// that it can refute.
/// Rule: REC-8
#[test]
fn down_becomes_suspicion() {
    let mut fixture = idle_fixture(3);
    let sent = deliver_records(&mut fixture, vec![tombstone(id(2), 0, Down, 50)]);
    assert_eq!(fixture.state(2), Some(Suspect));
    assert_eq!(fixture.events(), [Event::MemberSuspect(id(2))]);
    let [notified] = &sent
        .iter()
        .filter(|packet| packet.header.dst == id(2))
        .collect::<Vec<_>>()[..]
    else {
        panic!("{sent:?}")
    };
    assert!(matches!(notified.header.message, Message::Ping { .. }));
    assert_eq!(notified.members[0], member(2, 0, Suspect));

    assert_eq!(fixture.deliver_with(2, Message::Gossip, &[]), Ok(()));
    let refuted = support::wire::packet(id(2), id(0), Message::Gossip).incarnation(1);
    assert_eq!(fixture.deliver_packet(&refuted), Ok(()));
    assert_eq!(fixture.state(2), Some(Alive), "suspect should have refuted");
    fixture.events();
    deliver_records(&mut fixture, vec![tombstone(id(2), 0, Down, 50)]);
    assert_eq!(
        (fixture.state(2), fixture.events()),
        (Some(Alive), vec![]),
        "stale tombstone should be ignored"
    );

    // Without a refutation, the member is declared down after the normal suspicion timeout.
    deliver_records(&mut fixture, vec![tombstone(id(3), 4, Down, 50)]);
    assert_eq!(fixture.member(3), Some(member(3, 4, Suspect)));
    let suspicion = fixture.node.pace().suspicion;
    fixture.advance_acking(suspicion - millis(1));
    assert_eq!(fixture.state(3), Some(Suspect));
    assert_eq!(fixture.deliver(1, Message::Gossip), Ok(()));
    fixture.advance_acking(millis(1));
    assert_eq!(fixture.state(3), Some(Down));
}

/// A suspect that was notified of its tombstone has two probe periods to refute, because many peers
/// already consider it down.
/// Rule: REC-8
#[test]
fn notified_suspect_has_two_probe_periods() {
    let config = Config::lan();
    let mut fixture = Fixture::new(&config, 9);
    deliver_records(&mut fixture, vec![tombstone(id(2), 0, Down, 50)]);
    let end = config.probe_period * 2;
    assert!(fixture.node.pace().suspicion > end);
    fixture.advance_acking(end - millis(1));
    assert_eq!(fixture.state(2), Some(Suspect));
    fixture.advance_acking(millis(1));
    assert_eq!(fixture.state(2), Some(Down));
}

/// A tombstone cuts a running suspicion to two probe periods, unless the suspicion has a higher
/// incarnation.
/// Rule: REC-8
#[test]
fn earlier_suspicion_is_shortened() {
    let config = Config::lan();
    for (incarnation, shortened) in [(7, true), (6, false)] {
        let mut fixture = Fixture::new(&config, 9);
        assert_eq!(
            fixture.deliver_with(1, Message::Gossip, &[member(2, 7, Suspect)]),
            Ok(())
        );
        fixture.drain_sent();
        let sent = deliver_records(&mut fixture, vec![tombstone(id(2), incarnation, Down, 50)]);
        let notified = receivers(&sent, |message| matches!(message, Message::Ping { .. }));
        assert_eq!(notified == [2], shortened, "{sent:?}");
        fixture.advance_acking(config.probe_period * 2);
        let expected = if shortened { Down } else { Suspect };
        assert_eq!(fixture.state(2), Some(expected), "{incarnation}");
    }
}

#[test]
fn unnotified_suspect_has_full_timeout() {
    let config = Config::lan();
    let mut fixture = Fixture::new(&config, 30);
    let sent = deliver_records(
        &mut fixture,
        (2..22).map(|n| tombstone(id(n), 0, Down, 50)).collect(),
    );
    let notified = receivers(&sent, |message| matches!(message, Message::Ping { .. }));
    assert!((1..20).contains(&notified.len()), "{notified:?}");
    assert!(fixture.node.pace().suspicion > config.probe_period * 2);
    fixture.advance_acking(config.probe_period * 2);
    for n in 2..22 {
        let expected = if notified.contains(&n) { Down } else { Suspect };
        assert_eq!(fixture.state(n), Some(expected), "{n}");
    }
}

/// Rule: SUS-15
#[test]
fn unnotified_suspect_keeps_its_running_tolerance() {
    let config = Config::lan().with(|settings| settings.pause_tolerance = seconds(600));
    let config = config.expect("valid config");
    let mut fixture = Fixture::new(&config, 30);
    let suspects: Vec<_> = (2..22).map(|n| member(n, 0, Suspect)).collect();
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &suspects), Ok(()));
    fixture.advance_acking(seconds(60));
    fixture.drain_sent();
    let sent = deliver_records(
        &mut fixture,
        (2..22).map(|n| tombstone(id(n), 0, Down, 50)).collect(),
    );
    let notified = receivers(&sent, |message| matches!(message, Message::Ping { .. }));
    assert!((1..20).contains(&notified.len()), "{notified:?}");
    fixture.advance_acking(config.probe_period * 2);
    for n in 2..22 {
        let expected = if notified.contains(&n) { Down } else { Suspect };
        assert_eq!(fixture.state(n), Some(expected), "{n}");
    }
}

/// A datagram with many tombstones must not trigger one notification for each.
/// Rule: RCV-12
#[test]
fn suspect_notifications_are_limited() {
    let mut fixture = idle_fixture(60);
    let max = usize::from(fixture.node.config().replies_max) / 8;
    let tombstones = |from: u16| {
        (from..from + 20)
            .map(|n| tombstone(id(n), 0, Down, 50))
            .collect()
    };
    let mut notified = 0;
    for from in [2, 22, 41] {
        let sent = deliver_records(&mut fixture, tombstones(from));
        notified += sent
            .iter()
            .filter(|packet| matches!(packet.header.message, Message::Ping { .. }))
            .count();
    }
    assert!((1..=max).contains(&notified), "{notified}");
    assert_eq!(fixture.state(60), Some(Suspect));
}

/// `Left` records, later generations and unknown members are stored unchanged.
/// Rule: REC-8
#[test]
fn other_records_are_stored_unchanged() {
    let mut fixture = idle_fixture(4);
    let records = vec![
        tombstone(id(2), 0, Left, 50),
        tombstone(id_gen(3, 1), 0, Down, 50),
        tombstone(id(50), 3, Down, 50),
        tombstone(id(51), 3, Left, 50),
        alive(id(52), 9),
        alive(id(4), 2),
    ];
    deliver_records(&mut fixture, records.clone());
    for record in records {
        let known = fixture.node.member(&record.member.id.addr);
        assert_eq!(known, Some(&record.member));
    }
    let later = id_gen(3, 1);
    let expected = [
        Event::MemberLeft(id(2)),
        Event::Renamed {
            from: id(3),
            to: later,
        },
        Event::MemberDown(later),
        Event::MemberUp(id(52)),
    ];
    assert_eq!(fixture.events(), expected);
}

/// Once a record has made the node defunct, the remaining records are neither stored nor gossiped.
/// Rule: ID-12
#[test]
fn records_after_defunct_are_ignored() {
    let mut fixture = idle_fixture(5);
    let last = id_gen(0, u16::MAX);
    assert_eq!(fixture.node.set_identity(fixture.now, last), Ok(()));
    fixture.drain_sent();
    let records = vec![
        tombstone(last, u32::MAX, Down, 100),
        tombstone(id(5), 0, Down, 100),
    ];
    let request = compare(id(1), last, (0, 9), &[Entry::Members((0, 0), records)]);
    assert_eq!(fixture.deliver_packet(&request), Ok(()));
    assert_eq!(fixture.drain_sent(), []);
    assert_eq!(fixture.events(), [Event::Defunct]);
    assert_eq!(fixture.state(5), Some(Alive));
}

/// Rule: REC-8
#[test]
fn record_about_local_node_is_refuted() {
    let mut fixture = idle_fixture(3);
    deliver_records(&mut fixture, vec![tombstone(id(0), 0, Down, 50)]);
    assert_eq!(fixture.node.incarnation(), 1);
    let sent = deliver_records(&mut fixture, vec![tombstone(id(0), 4, Left, 50)]);
    assert_eq!(fixture.node.incarnation(), 5);
    assert!(
        sent.iter()
            .any(|packet| packet.header.message == Message::Gossip)
    );
}

/// A tombstone keeps its remaining lifetime, so that it expires on all nodes at the same time.
/// Rule: REC-9
#[test]
fn tombstone_keeps_remaining_lifetime() {
    let mut fixture = idle_fixture(2);
    let forget_after = fixture
        .node
        .config()
        .forget_after
        .expect("`forget_after` is set");
    let day = forget_after.as_secs() as u32;
    let long = day + 100;
    let tombstones = [
        (10, 30),
        (11, 1),
        (12, 0),
        (13, day - 7),
        (14, long),
        (15, NEVER),
    ];
    let records = tombstones
        .iter()
        .map(|(n, left)| tombstone(id(*n), 0, Down, *left));
    deliver_records(&mut fixture, records.collect());
    let known = |fixture: &Fixture, n| fixture.state(n).is_some();
    assert!(!known(&fixture, 12), "expiring tombstone should be dropped");
    let start = fixture.now;
    for (names, left) in [
        (&[11][..], 1),
        (&[10], 30),
        (&[13], day - 7),
        (&[14, 15], day),
    ] {
        let end = start + seconds(left.into());
        fixture.advance_acking(end.duration_since(fixture.now) - millis(1));
        assert!(names.iter().all(|n| known(&fixture, *n)), "before {left} s");
        fixture.advance_acking(millis(1));
        assert!(!names.iter().any(|n| known(&fixture, *n)), "after {left} s");
    }
}

/// A restart does not extend a tombstone: a peer's remaining lifetime applies at any incarnation.
/// Rule: REC-9
#[test]
fn restored_tombstone_adopts_remaining_lifetime() {
    for incarnation in [0, 1] {
        let mut fixture = idle_fixture(2);
        fixture.node.restore(fixture.now, [member(10, 0, Down)]);
        deliver_records(&mut fixture, vec![tombstone(id(10), incarnation, Down, 30)]);
        fixture.advance_acking(seconds(29));
        assert_eq!(fixture.state(10), Some(Down));
        fixture.advance_acking(seconds(2));
        assert_eq!(fixture.state(10), None, "{incarnation}");
    }
}

/// The remaining lifetime is rounded down, so a tombstone is not sent during its last second.
/// Rule: REC-9
#[test]
fn remaining_time_is_rounded_down() {
    let mut fixture = idle_fixture(2);
    deliver_records(&mut fixture, vec![tombstone(id(10), 0, Left, 30)]);
    for (pass_ms, left) in [
        (0, Some(30)),
        (1, Some(29)),
        (28_998, Some(1)),
        (1, Some(1)),
        (1, None),
    ] {
        fixture.advance_acking(millis(pass_ms));
        let records = fetch_records(&mut fixture);
        let listed = records.iter().find(|record| record.member.id == id(10));
        assert_eq!(listed.and_then(|record| record.forget_seconds), left);
    }
    assert_eq!(fixture.state(10), Some(Left));
}

/// Rule: REC-9
#[test]
fn permanent_tombstone_is_sent_as_never() {
    let mut fixture = idle_fixture(2);
    let config = fixture
        .node
        .config()
        .with(|settings| settings.forget_after = None);
    fixture
        .node
        .set_config(fixture.now, config.expect("valid config"))
        .expect("valid config");
    fixture.node.merge(fixture.now, [member(10, 0, Down)]);
    deliver_records(
        &mut fixture,
        vec![
            tombstone(id(11), 0, Down, 50),
            tombstone(id(12), 0, Left, NEVER),
        ],
    );
    let mut seconds: Vec<_> = fetch_records(&mut fixture)
        .iter()
        .filter_map(|record| record.forget_seconds)
        .collect();
    seconds.sort_unstable();
    assert_eq!(seconds, [50, NEVER, NEVER]);
}

/// Runs the node for a minute and counts the datagrams that carry an update about the given member.
fn count_transmissions(fixture: &mut Fixture, subject: Id) -> usize {
    let sent = fixture.advance_acking(seconds(60));
    let records = |packet: &&Packet<Id>| packet.members.iter().any(|record| record.id == subject);
    sent.iter().filter(records).count()
}

/// A member learned through anti-entropy is gossiped at most three times, and not at all while 64
/// updates are queued.
/// Rule: REC-8
#[test]
fn learned_member_has_few_transmissions() {
    let transmissions = Config::lan().with(|settings| settings.transmissions = 10.into());
    let config = transmissions.expect("valid config");
    for (updates, max) in [(0, 3), (50, 3), (64, 0), (200, 0)] {
        let mut fixture = Fixture::new(&config, 20).with_verified_peers();
        let others = (1_000..1_000 + updates).map(|n| Member::alive(id(n)));
        fixture.node.merge(fixture.now, others);
        let mut sent = deliver_records(&mut fixture, vec![alive(id(500), 0)]);
        sent.retain(|packet| packet.members.iter().any(|record| record.id == id(500)));
        let times = sent.len() + count_transmissions(&mut fixture, id(500));
        assert!(
            times <= max,
            "sent {times} times with {updates} queued updates"
        );
        assert!(times > 0 || max == 0);
        let stats = fixture.node.stats();
        assert_eq!(stats.members_compared, 1);
        assert_eq!(stats.compared_news_untold, u64::from(max == 0));
    }
}

/// A refutation learned through anti-entropy is gossiped in place of the queued suspicion.
/// Rule: REC-8
#[test]
fn learned_refutation_replaces_queued_suspicion() {
    let mut fixture = Fixture::new(&Config::lan(), 20).with_verified_peers();
    fixture.node.merge(fixture.now, [member(2, 0, Suspect)]);
    let others = (1_000..1_064).map(|n| Member::alive(id(n)));
    fixture.node.merge(fixture.now, others);
    let mut sent = deliver_records(&mut fixture, vec![alive(id(2), 1)]);
    sent.extend(fixture.advance_acking(seconds(10)));
    sent.retain(|packet| {
        packet.header.dst != id(2) && packet.members.contains(&member(2, 1, Alive))
    });
    assert_ne!(sent, []);
}

/// Tombstones learned through anti-entropy are not gossiped, because gossip would reset their
/// lifetime.
/// Rule: REC-8
#[test]
fn learned_tombstone_is_not_gossiped() {
    for state in [Down, Left] {
        let mut fixture = Fixture::new(&Config::lan(), 20).with_verified_peers();
        let mut sent = deliver_records(&mut fixture, vec![tombstone(id(500), 0, state, 50)]);
        sent.retain(|packet| packet.members.iter().any(|record| record.id == id(500)));
        assert_eq!(fixture.state(500).or(Some(state)), Some(state));
        assert_eq!(
            sent.len() + count_transmissions(&mut fixture, id(500)),
            0,
            "{state:?}"
        );
    }
}

fn is_in_view(fixture: &mut Fixture, subject: Id) -> bool {
    fetch_records(fixture)
        .iter()
        .any(|record| record.member.id == subject)
}

/// A tombstone restored from a snapshot is excluded from digests until a peer confirms it.
/// Rule: REC-2
#[test]
fn restored_tombstone_needs_confirmation() {
    for state in [Down, Left] {
        for via_anti_entropy in [false, true] {
            let mut fixture = idle_fixture(2);
            fixture.node.restore(fixture.now, [member(10, 4, state)]);
            assert_eq!(fixture.state(10), Some(state));
            assert!(!is_in_view(&mut fixture, id(10)));
            deliver_records(&mut fixture, vec![tombstone(id(10), 3, state, 50)]);
            assert!(
                !is_in_view(&mut fixture, id(10)),
                "a different record is not a confirmation"
            );
            if via_anti_entropy {
                deliver_records(&mut fixture, vec![tombstone(id(10), 4, state, 50)]);
            } else {
                let updates = [member(10, 4, state)];
                assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
                fixture.drain_sent();
            }
            assert!(is_in_view(&mut fixture, id(10)));
            let total = View::from_node(&fixture.node).total();
            let all = compare(id(1), id(0), (0, 9), &[Entry::All(total)]);
            assert_eq!(fixture.deliver_packet(&all), Ok(()));
            assert_eq!(fixture.drain_sent()[0].body().entries, [Entry::Equal]);
        }
    }
}

/// A tombstone restored from a snapshot adopts the remaining lifetime reported by the peer that
/// confirms it.
/// Rule: REC-9
#[test]
fn confirmed_tombstone_expires_with_peer() {
    let mut fixture = idle_fixture(2);
    fixture.node.restore(fixture.now, [member(10, 4, Down)]);
    deliver_records(&mut fixture, vec![tombstone(id(10), 4, Down, 50)]);
    fixture.advance_acking(seconds(50));
    assert_eq!(fixture.state(10), None);
}

/// `Down` declarations that the node made while isolated are excluded from its digests.
/// Rule: REC-2
#[test]
fn void_down_is_excluded_from_digest() {
    let mut fixture = Fixture::new(&Config::lan(), 2);
    fixture.advance(seconds(60));
    assert_eq!(
        (fixture.state(1), fixture.state(2)),
        (Some(Down), Some(Down))
    );
    let request = |echo| compare(id(9), id(0), (echo, 9), &[Entry::All(0)]);
    assert_eq!(fixture.deliver_packet(&request(0)), Ok(()));
    let challenge = fixture.drain_sent().pop().expect("challenge");
    let Message::Challenge { cookie, .. } = challenge.header.message else {
        panic!("{challenge:?}")
    };
    assert_eq!(fixture.deliver_packet(&request(cookie)), Ok(()));
    fixture.drain_sent();
    let local = Member {
        id: id(0),
        incarnation: fixture.node.incarnation(),
        state: Alive,
    };
    let total = View::new(0, [local, Member::alive(id(9))]).total();
    let all = compare(id(9), id(0), (cookie, 9), &[Entry::All(total)]);
    assert_eq!(fixture.deliver_packet(&all), Ok(()));
    let sent = fixture.drain_sent();
    let response = sent
        .iter()
        .find(|packet| matches!(packet.header.message, Message::Differences { .. }));
    assert_eq!(response.expect("response").body().entries, [Entry::Equal]);
}

/// A leave learned through anti-entropy cancels the queued update about that member, which would
/// otherwise reset the tombstone's lifetime on peers.
/// Rule: REC-8
#[test]
fn learned_leave_cancels_queued_update() {
    let mut fixture = Fixture::new(&Config::lan(), 9).with_verified_peers();
    let new = [Member::alive(id(50))];
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &new), Ok(()));
    let left = Entry::Members(FULL_RANGE, vec![tombstone(id(50), 0, Left, 50)]);
    let request = compare(id(1), id(0), (0, 9), &[left]);
    assert_eq!(fixture.deliver_packet(&request), Ok(()));
    assert_eq!(fixture.state(50), Some(Left));
    let sent = fixture.advance_acking(seconds(10));
    assert!(sent.len() > 10);
    assert!(
        sent.iter()
            .flat_map(|packet| &packet.members)
            .all(|member| member.id != id(50))
    );
}
