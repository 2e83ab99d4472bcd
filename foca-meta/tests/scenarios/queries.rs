//! Members ask each other questions.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Codec, Config, Instant};
use foca_core_support::{Id, cases};
use foca_meta::{
    ANSWER_BYTES_MAX, ASKED_MAX, AskError, MetaSettings, QUESTION_BYTES_MAX,
    QUESTIONS_PER_MEMBER_MAX,
};
use foca_sim_network::{Link, Network};
use proptest::prelude::*;

use crate::support::{
    Host, Hosts, addr, cluster, formed, join, member, millis, seconds, set, value,
};

type Answer = Result<Vec<u8>, AskError>;

fn members(count: u16, seed: u64, link: Link) -> Hosts {
    let mut network = Network::new(seed).with_link(link);
    let host = |n| Host::new(n, 1, Instant::ZERO);
    formed(&mut network, (0..count).map(host).collect());
    network.run_for(seconds(5));
    network
}

fn ask(
    network: &mut Hosts,
    (from, to): (u16, u16),
    question: (&str, &[u8]),
    within: Duration,
) -> Result<u32, AskError> {
    let asked = network.with(&addr(from), |host, now| {
        let meta = host.meta.as_mut().expect("has metadata");
        let asked = meta.ask(now, &member(to, 1), question, within, &mut host.foca);
        host.drain(now);
        asked
    });
    asked.expect("a member")
}

/// How a question ended, and when.
fn answer(network: &Hosts, from: u16, number: u32) -> Option<(Instant, Answer)> {
    let host = network.machine(&addr(from)).expect("a member");
    let mut answers = host.answers.iter().filter(|(_, of, _)| *of == number);
    let ended = answers.next().map(|(at, _, it)| (*at, it.clone()));
    assert_eq!(answers.next(), None, "it ended twice");
    ended
}

/// Answers all questions of this name to a member that have no answer.
fn answer_all(network: &mut Hosts, n: u16, name: &str, code: u8) {
    network.with(&addr(n), |host, now| {
        let meta = host.meta.as_mut().expect("has metadata");
        for (_, question) in host.questions.iter().filter(|(_, it)| it.name == name) {
            let answered = meta.answer(question, code, &question.payload, &host.foca);
            assert_eq!(answered, Ok(()));
        }
        host.drain(now);
    });
}

fn questions(network: &Hosts, n: u16) -> usize {
    let host = network.machine(&addr(n)).expect("a member");
    host.questions.len()
}

/// Counts the datagrams that contain this.
fn count(network: &mut Hosts, text: &'static [u8]) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let counted = Rc::clone(&count);
    network.tap(move |_, _, _, datagram| {
        let has_text = datagram.windows(text.len()).any(|it| it == text);
        counted.set(counted.get() + usize::from(has_text));
    });
    count
}

/// Rule: ASK-1
#[test]
fn longest_question_and_answer_take_one_round_trip() {
    let mut network = members(3, 1, Link::default());
    let sent = count(&mut network, b"echo");
    let payload = [7; QUESTION_BYTES_MAX - 4];
    let start = network.now();
    let number = ask(&mut network, (0, 1), ("echo", &payload), seconds(3)).expect("it fits");
    let own = ask(&mut network, (0, 0), ("echo", b"me"), seconds(3)).expect("it fits");
    assert_eq!(answer(&network, 0, own), Some((start, Ok(b"me".into()))));
    network.run_for(seconds(5));
    let (at, answered) = answer(&network, 0, number).expect("an answer");
    assert_eq!(answered, Ok(payload.into()));
    assert!(at <= start + millis(4), "{at}");
    assert_eq!(sent.get(), 1);

    let too_long = ask(&mut network, (0, 1), ("echoes", &payload), seconds(3));
    assert_eq!(too_long, Err(AskError::TooLong));
    let too_long = ask(&mut network, (0, 1), (&"n".repeat(65), b""), seconds(3));
    assert_eq!(too_long, Err(AskError::TooLong));
    ask(&mut network, (0, 1), ("long", b""), seconds(3)).expect("it fits");
    network.run_for(millis(10));
    let refused = network.with(&addr(1), |host, _| {
        let (_, question) = host.questions.last().expect("a question");
        let meta = host.meta.as_mut().expect("has metadata");
        meta.answer(question, 0, &[0; ANSWER_BYTES_MAX + 1], &host.foca)
    });
    assert_eq!(refused, Some(Err(AskError::TooLong)));
}

/// Rule: ASK-2
#[test]
fn question_is_repeated_until_there_is_an_answer() {
    let mut network = members(3, 2, Link::default());
    let sent = count(&mut network, b"slow");
    let number = ask(&mut network, (0, 1), ("slow", b""), seconds(20)).expect("it fits");
    // After 0.25, 0.75, 1.75, 3.75, 5.75, 7.75 and 9.75 seconds.
    network.run_for(seconds(10));
    assert_eq!((sent.get(), questions(&network, 1)), (8, 1));
    assert_eq!(answer(&network, 0, number), None);
    let now = network.now();
    answer_all(&mut network, 1, "slow", 3);
    network.run_for(seconds(10));
    let (at, answered) = answer(&network, 0, number).expect("an answer");
    let (code, text) = (3, Vec::new());
    assert_eq!(answered, Err(AskError::Failed { code, text }));
    assert!(at <= now + millis(2), "{at}");
    assert_eq!(sent.get(), 8);
}

/// Rule: ASK-2
#[test]
fn question_ends_with_its_time_or_with_the_member() {
    let mut network = members(5, 3, Link::default());
    let start = network.now();
    let late = ask(&mut network, (0, 1), ("slow", b""), millis(700)).expect("it fits");
    let crashed = ask(&mut network, (0, 2), ("slow", b""), seconds(60)).expect("it fits");
    let declined = ask(&mut network, (0, 3), ("unknown", b""), seconds(60)).expect("it fits");
    network.run_for(millis(10));
    network.with(&addr(3), |host, _| {
        let (_, question) = host.questions.last().expect("a question");
        let meta = host.meta.as_mut().expect("has metadata");
        meta.decline(question);
    });
    network.remove(&addr(2));
    network.run_for(seconds(20));
    let ended = |number| answer(&network, 0, number).expect("it ended");
    assert_eq!(ended(late), (start + millis(700), Err(AskError::NoAnswer)));
    assert_eq!(ended(declined).1, Err(AskError::Unanswered));
    let (at, answered) = ended(crashed);
    assert_eq!(answered, Err(AskError::Down));
    assert!(at < start + seconds(10), "{at}");
    let gone = ask(&mut network, (0, 2), ("slow", b""), seconds(1));
    assert_eq!(gone, Err(AskError::Down));
    // Who leaves gets no answers.
    let left = ask(&mut network, (0, 1), ("slow", b""), seconds(60)).expect("it fits");
    network.with(&addr(0), |host, now| host.foca.leave(now));
    network.run_for(seconds(5));
    let (_, answered) = answer(&network, 0, left).expect("it ended");
    assert_eq!(answered, Err(AskError::Stopped));
    let stopped = ask(&mut network, (0, 1), ("slow", b""), seconds(1));
    assert_eq!(stopped, Err(AskError::Stopped));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(40)))]

    /// Rule: ASK-3
    #[test]
    fn questions_are_heard_once_and_answers_arrive_whole(
        seed: u64,
        loss in 0..400_000_u32,
        duplicate in 0..400_000_u32,
        reordered in 0..200_000_u32,
        lengths in prop::collection::vec((0..4_u16, 0..4_u16, 0..1_000_usize), 1..60),
    ) {
        let mut network = members(4, seed, Link::default());
        network.set_link(Link {
            loss_per_million: loss,
            duplicate_per_million: duplicate,
            reordered_per_million: reordered,
            reordered_by: seconds(4),
            ..Link::default()
        });
        let mut asked = Vec::new();
        for (number, (from, to, len)) in lengths.into_iter().enumerate() {
            let name = ["echo", "slow"][number % 2];
            let mut payload = number.to_be_bytes().to_vec();
            payload.resize(8 + len, number as u8);
            let number = ask(&mut network, (from, to), (name, &payload), seconds(3));
            asked.extend(number.ok().map(|number| (from, number, payload)));
            network.run_for(millis(200));
            (0..4).for_each(|n| answer_all(&mut network, n, "slow", 0));
        }
        // Until the last datagram has arrived.
        for _ in 0..40 {
            network.run_for(millis(500));
            (0..4).for_each(|n| answer_all(&mut network, n, "slow", 0));
        }
        let mut heard = Vec::new();
        for (_, host) in network.machines() {
            heard.extend(host.questions.iter().map(|(_, it)| it.payload.clone()));
        }
        let all = heard.len();
        heard.sort();
        heard.dedup();
        prop_assert_eq!(heard.len(), all, "one was heard twice");
        for (from, number, payload) in asked {
            let (_, answered) = answer(&network, from, number).expect("it ended");
            match answered {
                Ok(bytes) => prop_assert_eq!(bytes, payload),
                Err(why) => {
                    prop_assert!(matches!(why, AskError::NoAnswer | AskError::Down), "{}", why);
                    prop_assert!(loss + reordered > 0);
                }
            }
        }
    }
}

/// Rule: ASK-4
#[test]
fn member_hears_few_questions_of_one_other_at_a_time() {
    let mut network = members(3, 4, Link::default());
    let ask_slow = |network: &mut Hosts| ask(network, (0, 1), ("slow", b""), seconds(5));
    let numbers: Vec<u32> = (0..40)
        .map(|_| ask_slow(&mut network).expect("it fits"))
        .collect();
    network.run_for(seconds(1));
    assert_eq!(questions(&network, 1), QUESTIONS_PER_MEMBER_MAX);
    answer_all(&mut network, 1, "slow", 0);
    network.run_for(seconds(3));
    assert_eq!(questions(&network, 1), 40);
    let stats = network
        .machine(&addr(1))
        .and_then(|host| host.meta.as_ref());
    assert!(stats.expect("a member").stats().questions_refused >= 8);
    let ended = numbers
        .iter()
        .filter(|it| answer(&network, 0, **it).is_some());
    assert_eq!(ended.count(), QUESTIONS_PER_MEMBER_MAX);
    // Those that nobody hears end as such.
    let numbers: Vec<u32> = (0..40)
        .map(|_| ask_slow(&mut network).expect("it fits"))
        .collect();
    network.run_for(seconds(6));
    let ended = numbers.iter().filter_map(|it| answer(&network, 0, *it));
    assert!(ended.filter(|(_, it)| *it == Err(AskError::Busy)).count() >= 8);
}

/// Rule: ASK-4
#[test]
fn many_questions_leave_in_turns() {
    let mut network = members(8, 5, Link::default());
    // All have met, so nobody is asked for its mark first.
    network.run_for(seconds(20));
    let sent = count(&mut network, b"echo");
    let numbers: Vec<u32> = (0..200)
        .map(|n| ask(&mut network, (0, 1 + n % 7), ("echo", b""), seconds(5)).expect("it fits"))
        .collect();
    for turn in 1..=4 {
        network.run_for(millis(1));
        assert_eq!(sent.get(), 200.min(64 * turn));
        network.run_for(millis(9));
    }
    assert!(
        { numbers }
            .iter()
            .all(|it| answer(&network, 0, *it).is_some())
    );
    let too_many = (0..=ASKED_MAX).find_map(|_| {
        let asked = ask(&mut network, (0, 1), ("slow", b""), seconds(5));
        asked.err()
    });
    assert_eq!(too_many, Some(AskError::TooMany));
}

/// Rule: ASK-5
#[test]
fn members_that_take_no_part_are_not_asked() {
    let mut network = Network::new(6);
    join(&mut network, Host::new(0, 1, Instant::ZERO), 0);
    join(&mut network, Host::new(1, 1, Instant::ZERO), 0);
    let settings = None::<MetaSettings>;
    let plain = Host::with(2, 1, &Config::lan(), settings, Instant::ZERO);
    join(&mut network, plain, 0);
    network.run_for(millis(20));
    let start = network.now();
    let sent = count(&mut network, b"echo");
    let echoed = ask(&mut network, (0, 1), ("echo", &[1; 900]), seconds(5)).expect("it fits");
    let plain = ask(&mut network, (0, 2), ("echo", b""), seconds(5)).expect("it fits");
    network.run_for(seconds(5));
    let (at, answered) = answer(&network, 0, echoed).expect("it ended");
    assert_eq!(answered, Ok([1; 900].into()));
    assert!(at < start + millis(20), "{at}");
    let (_, answered) = answer(&network, 0, plain).expect("it ended");
    assert_eq!(answered, Err(AskError::TakesNoPart));
    assert!(
        sent.get() <= 2,
        "the second time with a proof of the address"
    );
}

/// The first entry of a datagram of this layer, and all others if that is one of those with a length.
fn entries(datagram: &[u8]) -> Vec<u8> {
    fn varint(rest: &mut &[u8]) -> usize {
        let len = rest.iter().position(|byte| *byte < 0x80).expect("its end") + 1;
        let (bytes, after) = rest.split_at(len);
        *rest = after;
        let add = |sum, byte: &u8| sum << 7 | usize::from(byte & 0x7F);
        bytes.iter().rev().fold(0, add)
    }
    // Behind the envelope, and before its checksum.
    let payload = &datagram[7..datagram.len() - 4];
    let Some(mut rest) = payload.strip_prefix(&[15]) else {
        return Vec::new();
    };
    let _: Id = PostcardCodec.decode_identity(&mut rest).expect("a sender");
    varint(&mut rest);
    let _: Id = PostcardCodec
        .decode_identity(&mut rest)
        .expect("a receiver");
    rest = rest[8..].strip_prefix(&[0]).expect("the format");
    varint(&mut rest);
    let mut found = vec![rest[0]];
    while found.iter().all(|kind| *kind >= 128) {
        rest = &rest[1..];
        let len = varint(&mut rest);
        rest = &rest[len..];
        match rest.first() {
            Some(next) => found.push(*next),
            None => break,
        }
    }
    found
}

/// Early 0.1.0 members understand the others.
/// Rule: 2.5
#[test]
fn questions_travel_in_datagrams_of_their_own() {
    let mut network = cluster(6, 7);
    let seen = Rc::new(RefCell::new(BTreeSet::new()));
    let noted = Rc::clone(&seen);
    network.tap(move |_, _, _, datagram| {
        noted.borrow_mut().insert(entries(datagram));
    });
    let live = |network: &mut Hosts, is_asking: fn(u32) -> bool| {
        for round in 0..100 {
            set(network, 0, &value(0, round));
            if is_asking(round) {
                ask(network, (0, 1), ("echo", b"x"), seconds(1)).expect("it fits");
                ask(network, (0, 1), ("echo", b"y"), seconds(1)).expect("it fits");
            }
            network.run_for(millis(100));
        }
    };
    live(&mut network, |_| false);
    let before = seen.take();
    assert!(before.len() > 4 && before.iter().flatten().all(|kind| *kind < 7));
    live(&mut network, |_| true);
    let new: Vec<_> = seen.take().difference(&before).cloned().collect();
    assert!(!new.is_empty());
    for kinds in new {
        assert!(kinds.iter().all(|kind| *kind >= 128), "{kinds:?}");
    }
}

/// Records the datagrams that contain `text`.
fn record(network: &mut Hosts, text: &'static [u8]) -> Rc<RefCell<Vec<Vec<u8>>>> {
    let recorded = Rc::new(RefCell::new(Vec::new()));
    let sink = Rc::clone(&recorded);
    network.tap(move |_, _, _, datagram| {
        if datagram.windows(text.len()).any(|window| window == text) {
            sink.borrow_mut().push(datagram.to_vec());
        }
    });
    recorded
}

/// Rule: ASK-3
#[test]
fn late_duplicate_is_dropped_after_partition_and_restart() {
    let mut network = members(3, 8, Link::default());
    let recorded = record(&mut network, b"pay");
    ask(&mut network, (0, 1), ("echo", b"pay"), seconds(2)).expect("it fits");
    network.run_for(seconds(1));
    let duplicates = recorded.take();
    let faults: [fn(&mut Hosts); 3] = [
        |network| network.run_for(seconds(14)),
        |network| {
            network.partition(|from, to| (*from == addr(0)) != (*to == addr(0)));
            network.run_for(seconds(700));
            network.heal();
            network.run_for(seconds(30));
        },
        // The same generation and the same seed, so nothing but the numbers shows the restart.
        |network| {
            network.remove(&addr(0));
            join(network, Host::new(0, 1, network.now()), 1);
            network.run_for(seconds(20));
        },
    ];
    for (round, fault) in faults.into_iter().enumerate() {
        fault(&mut network);
        let fresh = ask(&mut network, (0, 1), ("echo", b"new"), seconds(2)).expect("it fits");
        network.run_for(seconds(1));
        for duplicate in &duplicates {
            network.inject(&addr(1), duplicate);
        }
        network.run_for(seconds(1));
        let (_, response) = answer(&network, 0, fresh).expect("it ended");
        assert_eq!(response, Ok(b"new".into()), "round {round}");
        assert_eq!(questions(&network, 1), round + 2, "round {round}");
    }
}

/// Rule: ASK-3
#[test]
fn query_overtaken_by_expired_ones_is_delivered_once() {
    let mut network = members(3, 9, Link::default());
    ask(&mut network, (0, 1), ("echo", b"first"), seconds(1)).expect("it fits");
    network.run_for(seconds(1));
    let recorded = record(&mut network, b"delayed");
    network.partition(|from, to| (*from, *to) == (addr(0), addr(1)));
    ask(&mut network, (0, 1), ("echo", b"delayed"), millis(100)).expect("it fits");
    network.heal();
    for n in 0..600 {
        ask(&mut network, (0, 1 + n % 2), ("echo", b""), seconds(1)).expect("it fits");
        network.run_for(millis(100));
    }
    assert_eq!(questions(&network, 1), 301);
    let delayed = recorded.take().remove(0);
    for _ in 0..2 {
        network.inject(&addr(1), &delayed);
        network.run_for(seconds(60));
        assert_eq!(questions(&network, 1), 302);
        // Expires the cached response.
        ask(&mut network, (1, 1), ("echo", b""), seconds(1)).expect("it fits");
        network.with(&addr(1), |host, _| host.questions.pop());
    }
}
