//! The responding side of an anti-entropy round, which is stateless and rate limited.

use crate::support;

use foca_core::{Config, Member, Message, State};
use support::anti_entropy::{
    BUSY, Body, Entry, FULL, FULL_RANGE, Record, Span, alive, compare, parts, tombstone,
};
use support::fixture::Fixture;
use support::view::{View, summary};
use support::wire::Packet;
use support::{Id, addr, id, id_gen, member, seconds};

use State::{Alive, Down, Left, Suspect};

fn config() -> Config {
    Config::lan()
}

/// Creates a node with three peers plus `others` members in mixed states, and no pending updates.
fn populated(others: u16) -> Fixture {
    let quiet = config().with(|settings| settings.probe_period = seconds(3_600));
    let mut fixture = Fixture::new(&quiet.expect("valid config"), 3);
    fixture.node.merge(fixture.now, mixed_members(others));
    fixture
        .node
        .set_config(fixture.now, config())
        .expect("valid config");
    while !fixture.drain_sent().is_empty() {}
    fixture
}

fn mixed_members(others: u16) -> impl Iterator<Item = Member<Id>> {
    (10..10 + others).map(|n| Member {
        id: id_gen(n, n % 3),
        incarnation: u32::from(n) % 200,
        state: [Alive, Alive, Alive, Suspect, Down, Left][usize::from(n) % 6],
    })
}

/// Validates the address of `id(1)` as in JOIN-4, and returns the token to echo in later requests.
fn verify_peer(fixture: &mut Fixture) -> u32 {
    let request = compare(id(1), id(0), (0, 5), &[Entry::All(0)]);
    let responses = send_request(fixture, &request);
    let Message::Differences { echo: 5, nonce } = responses[0].header.message else {
        panic!("{responses:?}")
    };
    send_request(
        fixture,
        &compare(id(1), id(0), (nonce, 5), &[Entry::All(0)]),
    );
    nonce
}

fn send_request(fixture: &mut Fixture, request: &Packet<Id>) -> Vec<Packet<Id>> {
    assert_eq!(fixture.deliver_packet(request), Ok(()));
    let sent = fixture.drain_sent();
    let is_response =
        |packet: &Packet<Id>| matches!(packet.header.message, Message::Differences { .. });
    sent.into_iter().filter(is_response).collect()
}

/// Sends a request from `id(1)` and returns the body of the only response.
fn respond_to(fixture: &mut Fixture, echo: u32, entries: &[Entry<Id>]) -> Body<Id> {
    let responses = send_request(fixture, &compare(id(1), id(0), (echo, 9), entries));
    assert_eq!(responses.len(), 1);
    assert_eq!(responses[0].header.dst, id(1));
    let Message::Differences { echo: 9, nonce } = responses[0].header.message else {
        panic!("{:?}", responses[0].header)
    };
    assert_ne!(nonce, 0);
    responses[0].body()
}

fn to_records(members: impl IntoIterator<Item = Member<Id>>) -> Vec<Record<Id>> {
    let one = |member: Member<Id>| match member.state {
        Alive | Suspect => alive(member.id, member.incarnation),
        Down | Left => tombstone(member.id, member.incarnation, member.state, 86_400),
    };
    members.into_iter().map(one).collect()
}

/// Returns prefix ranges of every length, and ranges that are not prefixes.
fn spans() -> Vec<Span> {
    let mut spans = vec![
        FULL_RANGE,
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
    let mut fixture = populated(300);
    let total = View::from_node(&fixture.node).total();
    let response = respond_to(&mut fixture, 0, &[Entry::All(total)]);
    let nothing_new = Body {
        flags: 0,
        applied: Some(0),
        entries: vec![Entry::Equal],
    };
    assert_eq!(response, nothing_new);
    let request = compare(id(1), id(0), (0, 9), &[Entry::All(total)]);
    let responses = send_request(&mut fixture, &request);
    let wire = fixture.wire();
    let headers = |packet: &Packet<Id>| {
        let bare = Packet {
            tags: vec![],
            comparison: vec![],
            ..packet.clone()
        };
        bare.bytes(wire).len()
    };
    let cost = request.bytes(wire).len() + responses[0].bytes(wire).len();
    assert_eq!(cost, headers(&request) + headers(&responses[0]) + 14);
}

/// A mismatched root digest is answered with the digests of 16 equal subranges.
/// Rule: REC-4
#[test]
fn different_views_get_16_digests() {
    let mut fixture = populated(300);
    let echo = verify_peer(&mut fixture);
    let view = View::from_node(&fixture.node);
    let spans = parts(FULL_RANGE, 16);
    for other in [0, view.total() ^ 1, view.total() ^ (1 << 63)] {
        let expected = Entry::Sums(FULL_RANGE, view.sums(&spans));
        let response = respond_to(&mut fixture, echo, &[Entry::All(other)]);
        assert_eq!(response.entries, [expected]);
    }
}

/// Rule: REC-4
#[test]
fn split_gets_subrange_digests() {
    let mut fixture = populated(300);
    let echo = verify_peer(&mut fixture);
    let view = View::from_node(&fixture.node);
    for span in spans() {
        let response = respond_to(&mut fixture, echo, &[Entry::Split(span)]);
        let [Entry::Sums(range, sums)] = &response.entries[..] else {
            panic!("{response:?}")
        };
        let positions = u64::from(span.1 - span.0) + 1;
        let max = positions.min(16) as usize;
        assert_eq!((*range, sums.len()), (span, 1 << max.ilog2()));
        assert_eq!(*sums, view.sums(&parts(span, sums.len())), "{span:?}");
    }
}

/// A member list is answered with the records that it lacks or holds in an older state.
/// Rule: REC-6
#[test]
fn member_list_gets_missing_and_newer_records() {
    let mut fixture = populated(80);
    let echo = verify_peer(&mut fixture);
    for span in spans() {
        let view = View::from_node(&fixture.node);
        let mut known = to_records(view.within(span).map(|entry| entry.member));
        // The initiator lacks every third member and has an older record of every fifth.
        known = known
            .into_iter()
            .enumerate()
            .filter(|(n, _)| n % 3 != 0)
            .map(|(_, record)| record)
            .collect();
        for older in known.iter_mut().step_by(5) {
            older.member.incarnation = older.member.incarnation.saturating_sub(1);
        }
        let lacking = view.lacking(span, &known);
        let response = respond_to(&mut fixture, echo, &[Entry::Members(span, known)]);
        assert_eq!(
            response.entries,
            [Entry::Members(span, to_records(lacking))],
            "{span:?}"
        );
        assert_eq!(response.applied, Some(0), "no record should be new");
        assert_eq!(View::from_node(&fixture.node), view);
    }
}

/// Rule: REC-6
#[test]
fn applied_records_are_counted() {
    let mut fixture = populated(10);
    let echo = verify_peer(&mut fixture);
    let updates = vec![
        alive(id(500), 1),
        tombstone(id(501), 0, Left, 50),
        alive(id(2), 7),
        alive(id(3), 0),
        tombstone(id_gen(10, 0), 0, Down, 50),
    ];
    let before = fixture.node.stats().members_compared;
    let response = respond_to(&mut fixture, echo, &[Entry::Members((7, 8), updates)]);
    assert_eq!(response.applied, Some(3));
    assert_eq!(fixture.node.stats().members_compared - before, 3);
    assert_eq!(response.entries, [Entry::Members((7, 8), vec![])]);
}

/// A response that does not fit covers a shorter range, and paging returns each member once, in
/// order.
/// Rule: REC-6
#[test]
fn pages_cover_range_without_gaps() {
    for others in [0, 1, 150, 1_000] {
        let mut fixture = populated(others);
        let echo = verify_peer(&mut fixture);
        let view = View::from_node(&fixture.node);
        let mut span = FULL_RANGE;
        let mut found = vec![];
        let mut pages = 0;
        loop {
            let response = respond_to(&mut fixture, echo, &[Entry::Members(span, vec![])]);
            let [Entry::Members(covered, page)] = &response.entries[..] else {
                panic!("{response:?}")
            };
            assert_eq!(
                *page,
                to_records(view.within(*covered).map(|entry| entry.member))
            );
            assert_eq!(covered.0, span.0);
            found.extend(page.iter().cloned());
            pages += 1;
            if covered.1 == u32::MAX {
                break;
            }
            // Every page but the last is full.
            assert!(page.len() >= 70, "{} in page {pages}", page.len());
            span.0 = covered.1 + 1;
            fixture.now = fixture.now + seconds(0);
        }
        assert_eq!(
            found,
            to_records(view.within(FULL_RANGE).map(|entry| entry.member))
        );
        assert!(pages <= found.len() / 70 + 1, "{pages}");
    }
}

/// Rule: REC-3
#[test]
fn responder_is_stateless() {
    let mut fixture = populated(300);
    let echo = verify_peer(&mut fixture);
    let requests: [&[Entry<Id>]; 4] = [
        &[Entry::All(1)],
        &[Entry::Split((7, 1 << 30))],
        &[
            Entry::Members((0, 1 << 28), vec![]),
            Entry::Split(FULL_RANGE),
        ],
        &[Entry::Members((1 << 29, 1 << 31), vec![]), Entry::All(1)],
    ];
    let first = requests.map(|entries| respond_to(&mut fixture, echo, entries));
    let second = requests.map(|entries| respond_to(&mut fixture, echo, entries));
    assert_eq!(first, second);
    assert!(first.iter().all(|response| !response.entries.is_empty()));
}

/// A request gets one response, which answers as many entries as fit, in order.
/// Rule: REC-7
#[test]
fn one_request_gets_one_response() {
    let mut fixture = populated(1_000);
    let echo = verify_peer(&mut fixture);
    let view = View::from_node(&fixture.node);
    let spans = parts(FULL_RANGE, 64);
    let entries: Vec<_> = spans.iter().map(|span| Entry::Split(*span)).collect();
    let response = respond_to(&mut fixture, echo, &entries).entries;
    assert!((10..64).contains(&response.len()), "{}", response.len());
    for (span, entry) in spans.into_iter().zip(response) {
        let Entry::Sums(range, sums) = entry else {
            panic!("{entry:?}")
        };
        assert_eq!((range, &sums), (span, &view.sums(&parts(span, sums.len()))));
    }
}

/// Suspects are listed as alive, so views that differ only in suspicions have equal digests.
/// Rule: REC-2
#[test]
fn suspicion_does_not_affect_digest() {
    let mut suspecting = Fixture::new(&config(), 5);
    let total = View::from_node(&suspecting.node).total();
    suspecting
        .node
        .merge(suspecting.now, [member(4, 0, Suspect)]);
    suspecting.drain_sent();
    assert_eq!(suspecting.state(4), Some(Suspect));
    let response = respond_to(&mut suspecting, 0, &[Entry::All(total)]);
    assert_eq!(response.entries, [Entry::Equal]);
    let (position, _) = summary(0, &member(4, 0, Alive));
    let span = (position, position);
    let response = respond_to(&mut suspecting, 0, &[Entry::Members(span, vec![])]);
    assert_eq!(
        response.entries,
        [Entry::Members(span, vec![alive(id(4), 0)])]
    );
}

fn all_requests() -> Vec<Vec<Entry<Id>>> {
    let many = |count: usize| vec![Entry::Split(FULL_RANGE); count];
    let list = |count: u16| {
        let records = (2_000..2_000 + count).map(|n| alive(id(n), 0)).collect();
        vec![Entry::Members(FULL_RANGE, records)]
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
        vec![Entry::Members(FULL_RANGE, vec![]); 100],
    ]
}

/// An unverified initiator gets at most three times the bytes that it sent, whatever its state.
/// Rule: REC-10
#[test]
fn unverified_initiator_amplification_limit() {
    for entries in all_requests() {
        // A member known only through gossip, an unknown sender, and a member that is down.
        for initiator in [1, 900, 14] {
            let mut fixture = populated(300);
            let sender = id_gen(initiator, if initiator == 14 { 2 } else { 0 });
            let request = compare(sender, id(0), (0, 9), &entries);
            let received_bytes = request.bytes(fixture.wire()).len();
            assert_eq!(fixture.deliver_packet(&request), Ok(()));
            let wire = fixture.wire();
            let sent_bytes: usize = fixture
                .drain_sent()
                .iter()
                .filter(|packet| packet.header.dst == sender)
                .map(|packet| packet.bytes(wire).len())
                .sum();
            assert!(
                sent_bytes <= 3 * received_bytes,
                "sent {sent_bytes} bytes for {received_bytes}: {initiator}, {entries:?}"
            );
            assert!(sent_bytes > 0);
        }
    }
}

/// A response shortened by the anti-amplification limit still has a power-of-two number of digests.
/// Rule: REC-4
#[test]
fn short_response_has_fewer_digests() {
    let mut fixture = populated(300);
    let view = View::from_node(&fixture.node);
    for others in 0..4 {
        let padding = vec![Entry::Split((1, 2)); others];
        let entries = [&[Entry::All(1)], &padding[..]].concat();
        let Entry::Sums(FULL_RANGE, sums) = &respond_to(&mut fixture, 0, &entries).entries[0]
        else {
            panic!("expected Sums")
        };
        assert!(sums.len().is_power_of_two() && sums.len() <= 16);
        assert_eq!(*sums, view.sums(&parts(FULL_RANGE, sums.len())));
    }
}

/// An unknown initiator gets a response only after it echoes an address validation token.
/// Rule: REC-10
#[test]
fn unknown_initiator_is_challenged() {
    let mut fixture = populated(10);
    let request = |echo| compare(id(900), id(0), (echo, 9), &[Entry::All(1)]);
    assert_eq!(fixture.deliver_packet(&request(0)), Ok(()));
    let sent = fixture.drain_sent();
    assert_eq!(sent.len(), 1);
    let Message::Challenge { echo: 9, cookie } = sent[0].header.message else {
        panic!("{sent:?}")
    };
    assert_eq!(fixture.state(900), None, "unverified sender was added");
    assert_eq!(fixture.deliver_packet(&request(cookie ^ 1)), Ok(()));
    assert!(matches!(
        fixture.drain_sent()[0].header.message,
        Message::Challenge { .. }
    ));
    assert_eq!(send_request(&mut fixture, &request(cookie)).len(), 1);
    assert_eq!(fixture.state(900), Some(Alive));
}

/// Rule: REC-10
#[test]
fn down_member_gets_no_response() {
    let mut fixture = populated(10);
    let down = id_gen(10, 1);
    assert_eq!(fixture.state(10), Some(Down));
    let request = compare(down, id(0), (0, 9), &[Entry::All(1)]);
    assert_eq!(fixture.deliver_packet(&request), Ok(()));
    assert_eq!(fixture.drain_sent(), []);
}

/// A rate-limited node responds with `BUSY`, except to root digests, and recovers within a second.
/// Rule: REC-11
#[test]
fn rate_limited_node_responds_busy() {
    let mut fixture = populated(300);
    let echo = verify_peer(&mut fixture);
    let bytes_per_second = fixture.node.config().reconciliation_bytes_per_second.get() as usize;
    let request = [Entry::Members(FULL_RANGE, vec![])];
    let mut sent = 0;
    let mut flags = 0;
    let wire = fixture.wire();
    while flags & BUSY == 0 {
        let responses = send_request(&mut fixture, &compare(id(1), id(0), (echo, 9), &request));
        sent += responses[0].bytes(wire).len();
        flags = responses[0].body().flags;
        assert!(sent <= bytes_per_second + 2 * 1_232, "{sent}");
    }
    assert!(sent >= bytes_per_second);
    let busy = respond_to(&mut fixture, echo, &request);
    assert_eq!((busy.flags, busy.entries), (BUSY, vec![]));
    assert!(fixture.node.stats().comparisons_limited >= 2);
    let total = View::from_node(&fixture.node).total();
    let quick = respond_to(&mut fixture, echo, &[Entry::All(total)]);
    assert_eq!((quick.flags, quick.entries), (0, vec![Entry::Equal]));
    fixture.now = fixture.now + seconds(1);
    assert_eq!(
        respond_to(&mut fixture, echo, &request).flags,
        0,
        "rate limit should have recovered"
    );
}

/// Responses that bypass the byte rate limit count against `replies_max`, per peer and probe
/// period.
/// Rule: REC-11
#[test]
fn root_digest_responses_are_limited() {
    let mut fixture = populated(300);
    let replies_max = usize::from(fixture.node.config().replies_max);
    let all = compare(id(2), id(0), (0, 9), &[Entry::All(1)]);
    let responses: usize = (0..100)
        .map(|_| send_request(&mut fixture, &all).len())
        .sum();
    assert_eq!(responses, replies_max);
    assert!(fixture.node.stats().replies_limited >= 60);
}

/// Rule: REC-14
#[test]
fn full_node_sets_full_flag() {
    let mut fixture = populated(300);
    for (room, flags) in [(0, FULL), (1, 0)] {
        let members_max = fixture.node.all_members().count() + room;
        let config = config().with(|settings| settings.members_max = members_max);
        fixture
            .node
            .set_config(fixture.now, config.expect("valid config"))
            .expect("valid config");
        let response = respond_to(&mut fixture, 0, &[Entry::All(1)]);
        assert_eq!(response.flags, flags);
        fixture.now = fixture.now + seconds(1);
    }
}

/// The rate limit holds however many requests arrive before the node can send.
/// Rule: REC-11
#[test]
fn request_flood_is_rate_limited() {
    let mut fixture = populated(300);
    let bytes_per_second = fixture.node.config().reconciliation_bytes_per_second.get() as usize;
    let replies = usize::from(fixture.node.config().replies_max);
    let initiators: Vec<_> = fixture.node.members().map(|member| member.id).collect();
    let page = vec![Entry::Members(
        FULL_RANGE,
        (0..60).map(|n| alive(id(n + 3_000), 0)).collect(),
    )];
    for round in 0..20 {
        for initiator in &initiators {
            let request = compare(*initiator, id(0), (0, round), &page);
            assert_eq!(fixture.deliver_packet(&request), Ok(()));
        }
    }
    let wire = fixture.wire();
    let mut sent = 0;
    let mut busy = 0;
    for packet in fixture.drain_sent() {
        let Message::Differences { .. } = packet.header.message else {
            continue;
        };
        match packet.body().flags & BUSY {
            0 => sent += packet.bytes(wire).len(),
            _ => busy += 1,
        }
    }
    assert!(sent >= bytes_per_second, "rate limit not reached: {sent}");
    assert!(sent <= bytes_per_second + 1_232, "burst too large: {sent}");
    assert!(busy <= initiators.len() * replies);
    assert_eq!(fixture.member(0), None);
    assert_eq!(fixture.node.member(&addr(0)), None);
}

/// Only the first 64 entries of a request are answered. The initiator has to repeat the rest.
/// Rule: REC-7
#[test]
fn entries_per_request_are_limited() {
    let mut fixture = populated(3);
    let echo = verify_peer(&mut fixture);
    let entries: Vec<_> = (0..100).map(|at| Entry::Split((at, at))).collect();
    let response = respond_to(&mut fixture, echo, &entries).entries;
    let expected = (0..64).map(|at| Entry::Sums((at, at), vec![0]));
    assert_eq!(response, expected.collect::<Vec<_>>());
    assert_eq!(fixture.node.stats().questions_ignored, 100 - 64);
}
