//! Applying records received through anti-entropy.

use crate::support;

use foca_core::{Config, Event, Member, Message, State};
use support::anti_entropy::{EVERYWHERE, Entry, NEVER, Told, alive, compare, gone};
use support::fixture::{Stage, receivers};
use support::view::View;
use support::wire::Packet;
use support::{Id, id, life, member, millis, seconds};

use State::{Alive, Down, Left, Suspect};

/// Creates a node that neither probes nor gossips for an hour.
fn quiet(others: u16) -> Stage {
    let config = Config::lan().with(|it| {
        it.probe_period = seconds(3_600);
        it.periodic_gossip = None;
        it.periodic_announce_to_down = None;
    });
    Stage::new(&config.expect("valid"), others)
}

/// Delivers `records` in a `Compare` from `id(1)` and returns the packets sent in response.
fn told(stage: &mut Stage, told: Vec<Told<Id>>) -> Vec<Packet<Id>> {
    let question = compare(id(1), id(0), (0, 9), &[Entry::Members((0, 0), told)]);
    assert_eq!(stage.tell_packet(&question), Ok(()));
    stage.said()
}

/// Requests the full range and returns the records in the node's response.
fn tells(stage: &mut Stage) -> Vec<Told<Id>> {
    let padding = vec![Entry::Split((1, 2)); 100];
    let asked = [&[Entry::Members(EVERYWHERE, vec![])], &padding[..]].concat();
    let question = compare(id(1), id(0), (0, 9), &asked);
    assert_eq!(stage.tell_packet(&question), Ok(()));
    let answer = stage.said().remove(0).body().entries.remove(0);
    let Entry::Members(EVERYWHERE, told) = answer else {
        panic!("{answer:?}")
    };
    told
}

/// A tombstone for an active member only makes it suspect. The member is notified immediately so
/// that it can refute.
/// Rule: REC-8
#[test]
fn down_becomes_suspicion() {
    let mut stage = quiet(3);
    let said = told(&mut stage, vec![gone(id(2), 0, Down, 50)]);
    assert_eq!(stage.state(2), Some(Suspect));
    assert_eq!(stage.events(), [Event::MemberSuspect(id(2))]);
    let [heard] = &said
        .iter()
        .filter(|it| it.header.dst == id(2))
        .collect::<Vec<_>>()[..]
    else {
        panic!("{said:?}")
    };
    assert_eq!(heard.header.message, Message::Gossip);
    assert_eq!(heard.members[0], member(2, 0, Suspect));

    assert_eq!(stage.tell_with(2, Message::Gossip, &[]), Ok(()));
    let refuted = support::wire::packet(id(2), id(0), Message::Gossip).incarnation(1);
    assert_eq!(stage.tell_packet(&refuted), Ok(()));
    assert_eq!(stage.state(2), Some(Alive), "it refutes");
    stage.events();
    told(&mut stage, vec![gone(id(2), 0, Down, 50)]);
    assert_eq!(
        (stage.state(2), stage.events()),
        (Some(Alive), vec![]),
        "older"
    );

    // Without a refutation, the member is declared down after the normal suspicion timeout.
    told(&mut stage, vec![gone(id(3), 4, Down, 50)]);
    assert_eq!(stage.member(3), Some(member(3, 4, Suspect)));
    let suspicion = stage.node.pace().suspicion;
    stage.pass_in_peace(suspicion - millis(1));
    assert_eq!(stage.state(3), Some(Suspect));
    assert_eq!(stage.tell(1, Message::Gossip), Ok(()));
    stage.pass_in_peace(millis(1));
    assert_eq!(stage.state(3), Some(Down));
}

/// A suspect that was notified of its tombstone has two probe periods to refute, because many peers
/// already consider it down.
/// Rule: REC-8
#[test]
fn told_suspect_has_two_probe_periods() {
    let config = Config::lan();
    let mut stage = Stage::new(&config, 9);
    told(&mut stage, vec![gone(id(2), 0, Down, 50)]);
    let end = config.probe_period * 2;
    assert!(stage.node.pace().suspicion > end);
    stage.pass_in_peace(end - millis(1));
    assert_eq!(stage.state(2), Some(Suspect));
    stage.pass_in_peace(millis(1));
    assert_eq!(stage.state(2), Some(Down));
}

/// A tombstone cuts a running suspicion to two probe periods, unless the suspicion has a higher
/// incarnation.
/// Rule: REC-8
#[test]
fn earlier_suspicion_is_shortened() {
    let config = Config::lan();
    for (said_of, shortened) in [(7, true), (6, false)] {
        let mut stage = Stage::new(&config, 9);
        assert_eq!(
            stage.tell_with(1, Message::Gossip, &[member(2, 7, Suspect)]),
            Ok(())
        );
        stage.said();
        let said = told(&mut stage, vec![gone(id(2), said_of, Down, 50)]);
        let heard = receivers(&said, |it| *it == Message::Gossip);
        assert_eq!(heard == [2], shortened, "{said:?}");
        stage.pass_in_peace(config.probe_period * 2);
        let expected = if shortened { Down } else { Suspect };
        assert_eq!(stage.state(2), Some(expected), "{said_of}");
    }
}

#[test]
fn untold_suspect_has_usual_time() {
    let config = Config::lan();
    let mut stage = Stage::new(&config, 30);
    let said = told(
        &mut stage,
        (2..22).map(|n| gone(id(n), 0, Down, 50)).collect(),
    );
    let heard = receivers(&said, |it| *it == Message::Gossip);
    assert!((1..20).contains(&heard.len()), "{heard:?}");
    assert!(stage.node.pace().suspicion > config.probe_period * 2);
    stage.pass_in_peace(config.probe_period * 2);
    for n in 2..22 {
        let expected = if heard.contains(&n) { Down } else { Suspect };
        assert_eq!(stage.state(n), Some(expected), "{n}");
    }
}

/// A datagram with many tombstones must not trigger one notification for each.
/// Rule: RCV-12
#[test]
fn few_suspects_are_told_at_once() {
    let mut stage = quiet(60);
    let most = usize::from(stage.node.config().replies_max) / 8;
    let deaths = |from: u16| {
        (from..from + 20)
            .map(|n| gone(id(n), 0, Down, 50))
            .collect()
    };
    let mut heard = 0;
    for from in [2, 22, 41] {
        let said = told(&mut stage, deaths(from));
        heard += said
            .iter()
            .filter(|it| it.header.message == Message::Gossip)
            .count();
    }
    assert!((1..=most).contains(&heard), "{heard}");
    assert_eq!(stage.state(60), Some(Suspect));
}

/// `Left` records, later generations and unknown members are stored unchanged.
/// Rule: REC-8
#[test]
fn other_statements_are_taken_over() {
    let mut stage = quiet(4);
    let statements = vec![
        gone(id(2), 0, Left, 50),
        gone(life(3, 1), 0, Down, 50),
        gone(id(50), 3, Down, 50),
        gone(id(51), 3, Left, 50),
        alive(id(52), 9),
        alive(id(4), 2),
    ];
    told(&mut stage, statements.clone());
    for statement in statements {
        let known = stage.node.member(&statement.member.id.addr);
        assert_eq!(known, Some(&statement.member));
    }
    let later = life(3, 1);
    let expected = [
        Event::MemberLeft(id(2)),
        Event::Renamed {
            from: id(3),
            to: later,
        },
        Event::MemberDown(later),
        Event::MemberUp(id(52)),
    ];
    assert_eq!(stage.events(), expected);
}

/// Once a record has made the node defunct, the remaining records are neither stored nor gossiped.
/// Rule: ID-12
#[test]
fn statements_after_defunct_are_ignored() {
    let mut stage = quiet(5);
    let last = life(0, u16::MAX);
    assert_eq!(stage.node.set_identity(stage.now, last), Ok(()));
    stage.said();
    let statements = vec![gone(last, u32::MAX, Down, 100), gone(id(5), 0, Down, 100)];
    let question = compare(id(1), last, (0, 9), &[Entry::Members((0, 0), statements)]);
    assert_eq!(stage.tell_packet(&question), Ok(()));
    assert_eq!(stage.said(), []);
    assert_eq!(stage.events(), [Event::Defunct]);
    assert_eq!(stage.state(5), Some(Alive));
}

/// Rule: REC-8
#[test]
fn statement_about_us_is_refuted() {
    let mut stage = quiet(3);
    told(&mut stage, vec![gone(id(0), 0, Down, 50)]);
    assert_eq!(stage.node.incarnation(), 1);
    let said = told(&mut stage, vec![gone(id(0), 4, Left, 50)]);
    assert_eq!(stage.node.incarnation(), 5);
    assert!(said.iter().any(|it| it.header.message == Message::Gossip));
}

/// A tombstone keeps its remaining lifetime, so that it expires on all nodes at the same time.
/// Rule: REC-9
#[test]
fn dead_member_keeps_remaining_time() {
    let mut stage = quiet(2);
    let forget_after = stage.node.config().forget_after.expect("set");
    let day = forget_after.as_secs() as u32;
    let long = day + 100;
    let deaths = [
        (10, 30),
        (11, 1),
        (12, 0),
        (13, day - 7),
        (14, long),
        (15, NEVER),
    ];
    let statements = deaths.iter().map(|(n, left)| gone(id(*n), 0, Down, *left));
    told(&mut stage, statements.collect());
    let known = |stage: &Stage, n| stage.state(n).is_some();
    assert!(!known(&stage, 12), "in its last second");
    let start = stage.now;
    for (names, left) in [
        (&[11][..], 1),
        (&[10], 30),
        (&[13], day - 7),
        (&[14, 15], day),
    ] {
        let end = start + seconds(left.into());
        stage.pass_in_peace(end.duration_since(stage.now) - millis(1));
        assert!(names.iter().all(|n| known(&stage, *n)), "before {left} s");
        stage.pass_in_peace(millis(1));
        assert!(!names.iter().any(|n| known(&stage, *n)), "after {left} s");
    }
}

/// A restart does not extend a tombstone: a peer's remaining lifetime applies at any incarnation.
/// Rule: REC-9
#[test]
fn news_of_a_restored_dead_member_keep_its_remaining_time() {
    for incarnation in [0, 1] {
        let mut stage = quiet(2);
        stage.node.restore(stage.now, [member(10, 0, Down)]);
        told(&mut stage, vec![gone(id(10), incarnation, Down, 30)]);
        stage.pass_in_peace(seconds(29));
        assert_eq!(stage.state(10), Some(Down));
        stage.pass_in_peace(seconds(2));
        assert_eq!(stage.state(10), None, "{incarnation}");
    }
}

/// The remaining lifetime is rounded down, so a tombstone is not sent during its last second.
/// Rule: REC-9
#[test]
fn remaining_time_is_rounded_down() {
    let mut stage = quiet(2);
    told(&mut stage, vec![gone(id(10), 0, Left, 30)]);
    for (pass_ms, left) in [
        (0, Some(30)),
        (1, Some(29)),
        (28_998, Some(1)),
        (1, Some(1)),
        (1, None),
    ] {
        stage.pass_in_peace(millis(pass_ms));
        let tells = tells(&mut stage);
        let told = tells.iter().find(|it| it.member.id == id(10));
        assert_eq!(told.and_then(|it| it.forget_seconds), left);
    }
    assert_eq!(stage.state(10), Some(Left));
}

/// Rule: REC-9
#[test]
fn endless_memory_is_told_as_never() {
    let mut stage = quiet(2);
    let config = stage.node.config().with(|it| it.forget_after = None);
    stage
        .node
        .set_config(stage.now, config.expect("valid"))
        .expect("valid");
    stage.node.merge(stage.now, [member(10, 0, Down)]);
    told(
        &mut stage,
        vec![gone(id(11), 0, Down, 50), gone(id(12), 0, Left, NEVER)],
    );
    let mut seconds: Vec<_> = tells(&mut stage)
        .iter()
        .filter_map(|it| it.forget_seconds)
        .collect();
    seconds.sort_unstable();
    assert_eq!(seconds, [50, NEVER, NEVER]);
}

/// Runs the node for a minute and counts the datagrams that carry an update about the given member.
fn tellings(stage: &mut Stage, of: Id) -> usize {
    let said = stage.pass_in_peace(seconds(60));
    let tells = |it: &&Packet<Id>| it.members.iter().any(|told| told.id == of);
    said.iter().filter(tells).count()
}

/// A member learned through anti-entropy is gossiped at most three times, and not at all while 64
/// updates are queued.
/// Rule: REC-8
#[test]
fn found_member_is_gossiped_rarely() {
    let transmissions = Config::lan().with(|it| it.transmissions = 10.into());
    let config = transmissions.expect("valid");
    for (news, most) in [(0, 3), (50, 3), (64, 0), (200, 0)] {
        let mut stage = Stage::new(&config, 20).acquainted();
        let others = (1_000..1_000 + news).map(|n| Member::alive(id(n)));
        stage.node.merge(stage.now, others);
        let mut said = told(&mut stage, vec![alive(id(500), 0)]);
        said.retain(|it| it.members.iter().any(|told| told.id == id(500)));
        let times = said.len() + tellings(&mut stage, id(500));
        assert!(times <= most, "{times} times among {news}");
        assert!(times > 0 || most == 0);
        let stats = stage.node.stats();
        assert_eq!(stats.members_compared, 1);
        assert_eq!(stats.compared_news_untold, u64::from(most == 0));
    }
}

/// A refutation learned through anti-entropy is gossiped in place of the queued suspicion.
/// Rule: REC-8
#[test]
fn found_refutation_takes_the_place_of_a_waiting_suspicion() {
    let mut stage = Stage::new(&Config::lan(), 20).acquainted();
    stage.node.merge(stage.now, [member(2, 0, Suspect)]);
    let others = (1_000..1_064).map(|n| Member::alive(id(n)));
    stage.node.merge(stage.now, others);
    let mut said = told(&mut stage, vec![alive(id(2), 1)]);
    said.extend(stage.pass_in_peace(seconds(10)));
    said.retain(|it| it.header.dst != id(2) && it.members.contains(&member(2, 1, Alive)));
    assert_ne!(said, []);
}

/// Tombstones learned through anti-entropy are not gossiped, because gossip would reset their
/// lifetime.
/// Rule: REC-8
#[test]
fn found_dead_member_is_not_gossiped() {
    for state in [Down, Left] {
        let mut stage = Stage::new(&Config::lan(), 20).acquainted();
        let mut said = told(&mut stage, vec![gone(id(500), 0, state, 50)]);
        said.retain(|it| it.members.iter().any(|told| told.id == id(500)));
        assert_eq!(stage.state(500).or(Some(state)), Some(state));
        assert_eq!(said.len() + tellings(&mut stage, id(500)), 0, "{state:?}");
    }
}

fn is_in_view(stage: &mut Stage, of: Id) -> bool {
    tells(stage).iter().any(|it| it.member.id == of)
}

/// A tombstone restored from a snapshot is excluded from digests until a peer confirms it.
/// Rule: REC-2
#[test]
fn restored_dead_need_confirmation() {
    for state in [Down, Left] {
        for compared in [false, true] {
            let mut stage = quiet(2);
            stage.node.restore(stage.now, [member(10, 4, state)]);
            assert_eq!(stage.state(10), Some(state));
            assert!(!is_in_view(&mut stage, id(10)));
            told(&mut stage, vec![gone(id(10), 3, state, 50)]);
            assert!(
                !is_in_view(&mut stage, id(10)),
                "that was another statement"
            );
            if compared {
                told(&mut stage, vec![gone(id(10), 4, state, 50)]);
            } else {
                let news = [member(10, 4, state)];
                assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
                stage.said();
            }
            assert!(is_in_view(&mut stage, id(10)));
            let total = View::of(&stage.node).total();
            let all = compare(id(1), id(0), (0, 9), &[Entry::All(total)]);
            assert_eq!(stage.tell_packet(&all), Ok(()));
            assert_eq!(stage.said()[0].body().entries, [Entry::Equal]);
        }
    }
}

/// A tombstone restored from a snapshot adopts the remaining lifetime reported by the peer that
/// confirms it.
/// Rule: REC-9
#[test]
fn confirmed_dead_are_kept_no_longer() {
    let mut stage = quiet(2);
    stage.node.restore(stage.now, [member(10, 4, Down)]);
    told(&mut stage, vec![gone(id(10), 4, Down, 50)]);
    stage.pass_in_peace(seconds(50));
    assert_eq!(stage.state(10), None);
}

/// `Down` declarations that the node made while isolated are excluded from its digests.
/// Rule: REC-2
#[test]
fn void_down_is_not_compared() {
    let mut stage = Stage::new(&Config::lan(), 2);
    stage.pass(seconds(60));
    assert_eq!((stage.state(1), stage.state(2)), (Some(Down), Some(Down)));
    let question = |echo| compare(id(9), id(0), (echo, 9), &[Entry::All(0)]);
    assert_eq!(stage.tell_packet(&question(0)), Ok(()));
    let challenge = stage.said().pop().expect("a challenge");
    let Message::Challenge { cookie, .. } = challenge.header.message else {
        panic!("{challenge:?}")
    };
    assert_eq!(stage.tell_packet(&question(cookie)), Ok(()));
    stage.said();
    let ourselves = Member {
        id: id(0),
        incarnation: stage.node.incarnation(),
        state: Alive,
    };
    let total = View::new(0, [ourselves, Member::alive(id(9))]).total();
    let all = compare(id(9), id(0), (cookie, 9), &[Entry::All(total)]);
    assert_eq!(stage.tell_packet(&all), Ok(()));
    let said = stage.said();
    let answer = said
        .iter()
        .find(|it| matches!(it.header.message, Message::Differences { .. }));
    assert_eq!(answer.expect("an answer").body().entries, [Entry::Equal]);
}

/// A leave learned through anti-entropy cancels the queued update about that member, which would
/// otherwise reset the tombstone's lifetime on peers.
/// Rule: REC-8
#[test]
fn goodbye_that_a_comparison_brings_is_not_passed_on() {
    let mut stage = Stage::new(&Config::lan(), 9).acquainted();
    let new = [Member::alive(id(50))];
    assert_eq!(stage.tell_with(1, Message::Gossip, &new), Ok(()));
    let left = Entry::Members(EVERYWHERE, vec![gone(id(50), 0, Left, 50)]);
    let question = compare(id(1), id(0), (0, 9), &[left]);
    assert_eq!(stage.tell_packet(&question), Ok(()));
    assert_eq!(stage.state(50), Some(Left));
    let said = stage.pass_in_peace(seconds(10));
    assert!(said.len() > 10);
    assert!(
        said.iter()
            .flat_map(|it| &it.members)
            .all(|it| it.id != id(50))
    );
}
