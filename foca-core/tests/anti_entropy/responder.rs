//! The responding side of an anti-entropy round, which is stateless and rate limited.

use crate::support;

use foca_core::{Config, Member, Message, State};
use support::anti_entropy::{BUSY, Body, EVERYWHERE, Entry, FULL, Span, Told, alive, compare, gone, parts};
use support::fixture::Stage;
use support::view::{View, summary};
use support::wire::Packet;
use support::{Id, addr, id, life, member, seconds};

use State::{Alive, Down, Left, Suspect};

fn config() -> Config {
    Config::lan()
}

/// Creates a node with three peers plus `others` members in mixed states, and no pending updates.
fn knowledgeable(others: u16) -> Stage {
    let quiet = config().with(|it| it.probe_period = seconds(3_600));
    let mut stage = Stage::new(&quiet.expect("valid"), 3);
    stage.node.merge(stage.now, crowd(others));
    stage.node.set_config(stage.now, config()).expect("valid");
    while !stage.said().is_empty() {}
    stage
}

fn crowd(others: u16) -> impl Iterator<Item = Member<Id>> {
    (10..10 + others).map(|n| Member {
        id: life(n, n % 3),
        incarnation: u32::from(n) % 200,
        state: [Alive, Alive, Alive, Suspect, Down, Left][usize::from(n) % 6],
    })
}

/// Validates the address of `id(1)` as in JOIN-4, and returns the token to echo in later requests.
fn prove(stage: &mut Stage) -> u32 {
    let question = compare(id(1), id(0), (0, 5), &[Entry::All(0)]);
    let answers = ask(stage, &question);
    let Message::Differences { echo: 5, nonce } = answers[0].header.message else {
        panic!("{answers:?}")
    };
    ask(stage, &compare(id(1), id(0), (nonce, 5), &[Entry::All(0)]));
    nonce
}

fn ask(stage: &mut Stage, question: &Packet<Id>) -> Vec<Packet<Id>> {
    assert_eq!(stage.tell_packet(question), Ok(()));
    let said = stage.said();
    let answers = |it: &Packet<Id>| matches!(it.header.message, Message::Differences { .. });
    said.into_iter().filter(answers).collect()
}

/// Sends a request from `id(1)` and returns the body of the only response.
fn answer(stage: &mut Stage, echo: u32, questions: &[Entry<Id>]) -> Body<Id> {
    let answers = ask(stage, &compare(id(1), id(0), (echo, 9), questions));
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].header.dst, id(1));
    let Message::Differences { echo: 9, nonce } = answers[0].header.message else {
        panic!("{:?}", answers[0].header)
    };
    assert_ne!(nonce, 0);
    answers[0].body()
}

fn told(members: impl IntoIterator<Item = Member<Id>>) -> Vec<Told<Id>> {
    let one = |member: Member<Id>| match member.state {
        Alive | Suspect => alive(member.id, member.incarnation),
        Down | Left => gone(member.id, member.incarnation, member.state, 86_400),
    };
    members.into_iter().map(one).collect()
}

/// Returns prefix ranges of every length, and ranges that are not prefixes.
fn spans() -> Vec<Span> {
    let mut spans = vec![
        EVERYWHERE,
        (3, 3),
        (0, u32::MAX - 1),
        (1, u32::MAX),
        (5, 20),
    ];
    let mut at = 0x9E37_79B9_u32;
    for bits in 1..=32_u32 {
        at = at.wrapping_mul(0x85EB_CA6B).rotate_left(13);
        let below = u32::MAX.checked_shr(bits).unwrap_or(0);
        spans.push((at & !below, at | below));
        spans.push((at.min(at.rotate_left(7)), at.max(at.rotate_left(7))));
    }
    spans
}

/// A round between equal views costs 14 bytes in addition to the two headers.
/// Rule: REC-3
#[test]
fn equal_views_get_equal() {
    let mut stage = knowledgeable(300);
    let total = View::of(&stage.node).total();
    let answered = answer(&mut stage, 0, &[Entry::All(total)]);
    let nothing_new = Body {
        flags: 0,
        taken_in: Some(0),
        entries: vec![Entry::Equal],
    };
    assert_eq!(answered, nothing_new);
    let question = compare(id(1), id(0), (0, 9), &[Entry::All(total)]);
    let answers = ask(&mut stage, &question);
    let wire = stage.wire();
    let headers = |packet: &Packet<Id>| {
        let bare = Packet {
            tags: vec![],
            comparison: vec![],
            ..packet.clone()
        };
        bare.bytes(wire).len()
    };
    let cost = question.bytes(wire).len() + answers[0].bytes(wire).len();
    assert_eq!(cost, headers(&question) + headers(&answers[0]) + 14);
}

/// A mismatched root digest is answered with the digests of 16 equal subranges.
/// Rule: REC-4
#[test]
fn different_views_get_16_sums() {
    let mut stage = knowledgeable(300);
    let echo = prove(&mut stage);
    let view = View::of(&stage.node);
    let spans = parts(EVERYWHERE, 16);
    for other in [0, view.total() ^ 1, view.total() ^ (1 << 63)] {
        let expected = Entry::Sums(EVERYWHERE, view.sums(&spans));
        let answered = answer(&mut stage, echo, &[Entry::All(other)]);
        assert_eq!(answered.entries, [expected]);
    }
}

/// Rule: REC-4
#[test]
fn split_gets_sums_of_its_parts() {
    let mut stage = knowledgeable(300);
    let echo = prove(&mut stage);
    let view = View::of(&stage.node);
    for span in spans() {
        let answered = answer(&mut stage, echo, &[Entry::Split(span)]);
        let [Entry::Sums(of, sums)] = &answered.entries[..] else {
            panic!("{answered:?}")
        };
        let positions = u64::from(span.1 - span.0) + 1;
        let most = positions.min(16) as usize;
        assert_eq!((*of, sums.len()), (span, 1 << most.ilog2()));
        assert_eq!(*sums, view.sums(&parts(span, sums.len())), "{span:?}");
    }
}

/// A member list is answered with the records that it lacks or holds in an older state.
/// Rule: REC-6
#[test]
fn members_get_missing_and_newer_ones() {
    let mut stage = knowledgeable(80);
    let echo = prove(&mut stage);
    for span in spans() {
        let view = View::of(&stage.node);
        let mut known = told(view.within(span).map(|it| it.2));
        // The initiator lacks every third member and has an older record of every fifth.
        known = known
            .into_iter()
            .enumerate()
            .filter(|(n, _)| n % 3 != 0)
            .map(|it| it.1)
            .collect();
        for older in known.iter_mut().step_by(5) {
            older.member.incarnation = older.member.incarnation.saturating_sub(1);
        }
        let lacking = view.lacking(span, &known);
        let answered = answer(&mut stage, echo, &[Entry::Members(span, known)]);
        assert_eq!(
            answered.entries,
            [Entry::Members(span, told(lacking))],
            "{span:?}"
        );
        assert_eq!(answered.taken_in, Some(0), "all that was known already");
        assert_eq!(View::of(&stage.node), view);
    }
}

/// Rule: REC-6
#[test]
fn statements_taken_in_are_counted() {
    let mut stage = knowledgeable(10);
    let echo = prove(&mut stage);
    let news = vec![
        alive(id(500), 1),
        gone(id(501), 0, Left, 50),
        alive(id(2), 7),
        alive(id(3), 0),
        gone(life(10, 0), 0, Down, 50),
    ];
    let before = stage.node.stats().members_compared;
    let answered = answer(&mut stage, echo, &[Entry::Members((7, 8), news)]);
    assert_eq!(answered.taken_in, Some(3));
    assert_eq!(stage.node.stats().members_compared - before, 3);
    assert_eq!(answered.entries, [Entry::Members((7, 8), vec![])]);
}

/// A response that does not fit covers a shorter range, and paging returns each member once, in
/// order.
/// Rule: REC-6
#[test]
fn pages_cover_range_without_gaps() {
    for others in [0, 1, 150, 1_000] {
        let mut stage = knowledgeable(others);
        let echo = prove(&mut stage);
        let view = View::of(&stage.node);
        let (mut span, mut found, mut pages) = (EVERYWHERE, vec![], 0);
        loop {
            let answered = answer(&mut stage, echo, &[Entry::Members(span, vec![])]);
            let [Entry::Members(covered, page)] = &answered.entries[..] else {
                panic!("{answered:?}")
            };
            assert_eq!(*page, told(view.within(*covered).map(|it| it.2)));
            assert_eq!(covered.0, span.0);
            found.extend(page.iter().cloned());
            pages += 1;
            if covered.1 == u32::MAX {
                break;
            }
            // Every page but the last is full.
            assert!(page.len() >= 70, "{} in page {pages}", page.len());
            span.0 = covered.1 + 1;
            stage.now = stage.now + seconds(0);
        }
        assert_eq!(found, told(view.within(EVERYWHERE).map(|it| it.2)));
        assert!(pages <= found.len() / 70 + 1, "{pages}");
    }
}

/// Rule: REC-3
#[test]
fn answering_side_keeps_no_state() {
    let mut stage = knowledgeable(300);
    let echo = prove(&mut stage);
    let questions: [&[Entry<Id>]; 4] = [
        &[Entry::All(1)],
        &[Entry::Split((7, 1 << 30))],
        &[
            Entry::Members((0, 1 << 28), vec![]),
            Entry::Split(EVERYWHERE),
        ],
        &[Entry::Members((1 << 29, 1 << 31), vec![]), Entry::All(1)],
    ];
    let first = questions.map(|asked| answer(&mut stage, echo, asked));
    let second = questions.map(|asked| answer(&mut stage, echo, asked));
    assert_eq!(first, second);
    assert!(first.iter().all(|answered| !answered.entries.is_empty()));
}

/// A request gets one response, which answers as many entries as fit, in order.
/// Rule: REC-7
#[test]
fn one_datagram_gets_one_answer() {
    let mut stage = knowledgeable(1_000);
    let echo = prove(&mut stage);
    let view = View::of(&stage.node);
    let spans = parts(EVERYWHERE, 64);
    let questions: Vec<_> = spans.iter().map(|span| Entry::Split(*span)).collect();
    let answered = answer(&mut stage, echo, &questions).entries;
    assert!((10..64).contains(&answered.len()), "{}", answered.len());
    for (span, entry) in spans.into_iter().zip(answered) {
        let Entry::Sums(of, sums) = entry else {
            panic!("{entry:?}")
        };
        assert_eq!((of, &sums), (span, &view.sums(&parts(span, sums.len()))));
    }
}

/// Suspects are listed as alive, so views that differ only in suspicions have equal digests.
/// Rule: REC-2
#[test]
fn suspicion_is_no_part_of_view() {
    let mut suspecting = Stage::new(&config(), 5);
    let total = View::of(&suspecting.node).total();
    suspecting
        .node
        .merge(suspecting.now, [member(4, 0, Suspect)]);
    suspecting.said();
    assert_eq!(suspecting.state(4), Some(Suspect));
    let answered = answer(&mut suspecting, 0, &[Entry::All(total)]);
    assert_eq!(answered.entries, [Entry::Equal]);
    let (position, _) = summary(0, &member(4, 0, Alive));
    let span = (position, position);
    let answered = answer(&mut suspecting, 0, &[Entry::Members(span, vec![])]);
    assert_eq!(
        answered.entries,
        [Entry::Members(span, vec![alive(id(4), 0)])]
    );
}

fn every_question() -> Vec<Vec<Entry<Id>>> {
    let many = |count: usize| vec![Entry::Split(EVERYWHERE); count];
    let list = |count: u16| {
        let told = (2_000..2_000 + count).map(|n| alive(id(n), 0)).collect();
        vec![Entry::Members(EVERYWHERE, told)]
    };
    vec![
        vec![],
        vec![Entry::All(1)],
        vec![Entry::All(1); 30],
        vec![Entry::Split((1, 2))],
        many(1),
        many(100),
        list(0),
        list(1),
        list(30),
        vec![Entry::Members(EVERYWHERE, vec![]); 100],
    ]
}

/// An unverified initiator gets at most three times the bytes that it sent, whatever its state.
/// Rule: REC-10
#[test]
fn unproven_asker_gets_triple_bytes() {
    for questions in every_question() {
        // A member known only through gossip, an unknown sender, and a member that is down.
        for asker in [1, 900, 14] {
            let mut stage = knowledgeable(300);
            let stranger = life(asker, if asker == 14 { 2 } else { 0 });
            let question = compare(stranger, id(0), (0, 9), &questions);
            let spent = question.bytes(stage.wire()).len();
            assert_eq!(stage.tell_packet(&question), Ok(()));
            let wire = stage.wire();
            let heard: usize = stage
                .said()
                .iter()
                .filter(|it| it.header.dst == stranger)
                .map(|it| it.bytes(wire).len())
                .sum();
            assert!(
                heard <= 3 * spent,
                "{heard} for {spent}: {asker}, {questions:?}"
            );
            assert!(heard > 0);
        }
    }
}

/// A response shortened by the anti-amplification limit still has a power-of-two number of digests.
/// Rule: REC-4
#[test]
fn short_answer_has_fewer_sums() {
    let mut stage = knowledgeable(300);
    let view = View::of(&stage.node);
    for others in 0..4 {
        let padding = vec![Entry::Split((1, 2)); others];
        let asked = [&[Entry::All(1)], &padding[..]].concat();
        let Entry::Sums(EVERYWHERE, sums) = &answer(&mut stage, 0, &asked).entries[0] else {
            panic!("sums were asked for")
        };
        assert!(sums.len().is_power_of_two() && sums.len() <= 16);
        assert_eq!(*sums, view.sums(&parts(EVERYWHERE, sums.len())));
    }
}

/// An unknown initiator gets a response only after it echoes an address validation token.
/// Rule: REC-10
#[test]
fn stranger_is_challenged_first() {
    let mut stage = knowledgeable(10);
    let question = |echo| compare(id(900), id(0), (echo, 9), &[Entry::All(1)]);
    assert_eq!(stage.tell_packet(&question(0)), Ok(()));
    let said = stage.said();
    assert_eq!(said.len(), 1);
    let Message::Challenge { echo: 9, cookie } = said[0].header.message else {
        panic!("{said:?}")
    };
    assert_eq!(stage.state(900), None, "not taken in");
    assert_eq!(stage.tell_packet(&question(cookie ^ 1)), Ok(()));
    assert!(matches!(
        stage.said()[0].header.message,
        Message::Challenge { .. }
    ));
    assert_eq!(ask(&mut stage, &question(cookie)).len(), 1);
    assert_eq!(stage.state(900), Some(Alive));
}

/// Rule: REC-10
#[test]
fn member_that_is_down_gets_no_answer() {
    let mut stage = knowledgeable(10);
    let down = life(10, 1);
    assert_eq!(stage.state(10), Some(Down));
    let question = compare(down, id(0), (0, 9), &[Entry::All(1)]);
    assert_eq!(stage.tell_packet(&question), Ok(()));
    assert_eq!(stage.said(), []);
}

/// A rate-limited node responds with `BUSY`, except to root digests, and recovers within a second.
/// Rule: REC-11
#[test]
fn exhausted_budget_is_answered_by_busy() {
    let mut stage = knowledgeable(300);
    let echo = prove(&mut stage);
    let bytes_per_second = stage.node.config().reconciliation_bytes_per_second.get() as usize;
    let question = [Entry::Members(EVERYWHERE, vec![])];
    let (mut sent, mut flags) = (0, 0);
    let wire = stage.wire();
    while flags & BUSY == 0 {
        let answers = ask(&mut stage, &compare(id(1), id(0), (echo, 9), &question));
        sent += answers[0].bytes(wire).len();
        flags = answers[0].body().flags;
        assert!(sent <= bytes_per_second + 2 * 1_232, "{sent}");
    }
    assert!(sent >= bytes_per_second);
    let busy = answer(&mut stage, echo, &question);
    assert_eq!((busy.flags, busy.entries), (BUSY, vec![]));
    assert!(stage.node.stats().comparisons_limited >= 2);
    let total = View::of(&stage.node).total();
    let quick = answer(&mut stage, echo, &[Entry::All(total)]);
    assert_eq!((quick.flags, quick.entries), (0, vec![Entry::Equal]));
    stage.now = stage.now + seconds(1);
    assert_eq!(answer(&mut stage, echo, &question).flags, 0, "and forgiven");
}

/// Responses that bypass the byte rate limit count against `replies_max`, per peer and probe
/// period.
/// Rule: REC-11
#[test]
fn answers_beyond_budget_are_bounded() {
    let mut stage = knowledgeable(300);
    let replies_max = usize::from(stage.node.config().replies_max);
    let all = compare(id(2), id(0), (0, 9), &[Entry::All(1)]);
    let answers: usize = (0..100).map(|_| ask(&mut stage, &all).len()).sum();
    assert_eq!(answers, replies_max);
    assert!(stage.node.stats().replies_limited >= 60);
}

/// Rule: REC-14
#[test]
fn full_member_sets_full_flag() {
    let mut stage = knowledgeable(300);
    for (room, flags) in [(0, FULL), (1, 0)] {
        let members_max = stage.node.all_members().count() + room;
        let config = config().with(|it| it.members_max = members_max);
        stage
            .node
            .set_config(stage.now, config.expect("valid"))
            .expect("valid");
        let answered = answer(&mut stage, 0, &[Entry::All(1)]);
        assert_eq!(answered.flags, flags);
        stage.now = stage.now + seconds(1);
    }
}

/// The rate limit holds however many requests arrive before the node can send.
/// Rule: REC-11
#[test]
fn flood_is_answered_within_budget() {
    let mut stage = knowledgeable(300);
    let bytes_per_second = stage.node.config().reconciliation_bytes_per_second.get() as usize;
    let replies = usize::from(stage.node.config().replies_max);
    let askers: Vec<_> = stage.node.members().map(|it| it.id).collect();
    let page = vec![Entry::Members(
        EVERYWHERE,
        (0..60).map(|n| alive(id(n + 3_000), 0)).collect(),
    )];
    for round in 0..20 {
        for asker in &askers {
            let question = compare(*asker, id(0), (0, round), &page);
            assert_eq!(stage.tell_packet(&question), Ok(()));
        }
    }
    let wire = stage.wire();
    let (mut sent, mut busy) = (0, 0);
    for packet in stage.said() {
        let Message::Differences { .. } = packet.header.message else {
            continue;
        };
        match packet.body().flags & BUSY {
            0 => sent += packet.bytes(wire).len(),
            _ => busy += 1,
        }
    }
    assert!(sent >= bytes_per_second, "{sent}: enough was asked");
    assert!(sent <= bytes_per_second + 1_232, "{sent} at once");
    assert!(busy <= askers.len() * replies);
    assert_eq!(stage.member(0), None);
    assert_eq!(stage.node.member(&addr(0)), None);
}

/// Only the first 64 entries of a request are answered. The initiator has to repeat the rest.
/// Rule: REC-7
#[test]
fn at_most_64_questions_are_answered() {
    let mut stage = knowledgeable(3);
    let echo = prove(&mut stage);
    let questions: Vec<_> = (0..100).map(|at| Entry::Split((at, at))).collect();
    let answered = answer(&mut stage, echo, &questions).entries;
    let expected = (0..64).map(|at| Entry::Sums((at, at), vec![0]));
    assert_eq!(answered, expected.collect::<Vec<_>>());
    assert_eq!(stage.node.stats().questions_ignored, 100 - 64);
}
