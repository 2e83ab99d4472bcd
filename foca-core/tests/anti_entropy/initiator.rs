//! The initiating side of an anti-entropy round: follow-up requests, timeouts, backoff and limits.

// An unexpected variant fails the test.
#![allow(clippy::wildcard_enum_match_arm)]

use crate::support;

use std::time::Duration;

use foca_core::{Config, Instant, Member, Message, State};
use support::anti_entropy::{
    BUSY, Entry, FULL, FULL_RANGE, Span, alive, differences, flagged_differences, part, parts,
};
use support::fixture::Fixture;
use support::view::View;
use support::wire::{Packet, packet};
use support::{Id, id, id_gen, millis, seconds};

/// A node that initiates anti-entropy rounds with scripted peers.
struct Initiator {
    fixture: Fixture,
    /// The nonce of the last response. Incremented for each response.
    nonce: u32,
}

impl Initiator {
    fn new(config: &Config, others: u16) -> Self {
        Self {
            fixture: Fixture::new(config, others),
            nonce: 100,
        }
    }

    fn view(&self) -> View<Id> {
        View::from_node(&self.fixture.node)
    }

    /// Advances the clock, acking probes, until the node sends a `Compare`.
    fn next_request(&mut self) -> Packet<Id> {
        for _ in 0..1_000_000 {
            let sent = self.fixture.step();
            sent.iter().for_each(|packet| self.fixture.ack_ping(packet));
            if let Some(request) = compare_requests(sent).pop() {
                return request;
            }
        }
        panic!("no anti-entropy request was sent")
    }

    /// Delivers a response to `request` and returns the immediate follow-up request, if any.
    fn respond(&mut self, request: &Packet<Id>, entries: &[Entry<Id>]) -> Option<Packet<Id>> {
        self.respond_with_flags(request, 0, entries)
    }

    fn respond_with_flags(
        &mut self,
        request: &Packet<Id>,
        flags: u8,
        entries: &[Entry<Id>],
    ) -> Option<Packet<Id>> {
        self.nonce += 1;
        let words = (nonce_of(request), self.nonce);
        let response = flagged_differences(request.header.dst, id(0), words, flags, entries);
        assert_eq!(self.fixture.deliver_packet(&response), Ok(()));
        let mut next = compare_requests(self.fixture.drain_sent());
        assert!(next.len() <= 1);
        next.pop()
    }

    /// Responds to the root digest with `sums` and to every follow-up with no new records. Returns
    /// the entries of all follow-ups.
    fn follow_ups(&mut self, sums: Vec<u32>) -> Vec<Entry<Id>> {
        let first = self.next_request();
        let mut next = self.respond(&first, &[Entry::Sums(FULL_RANGE, sums)]);
        let mut all = vec![];
        while let Some(request) = next {
            let entries = request.body().entries;
            let responses: Vec<_> = entries
                .iter()
                .map(|entry| self.empty_response(entry))
                .collect();
            all.extend(entries);
            next = self.respond(&request, &responses);
        }
        all
    }

    /// Returns a response entry that contains nothing new to the initiator.
    fn empty_response(&self, entry: &Entry<Id>) -> Entry<Id> {
        empty_response(&self.view(), entry)
    }

    fn interval(&self) -> Duration {
        self.fixture
            .node
            .pace()
            .reconciliation
            .expect("anti-entropy is enabled")
    }

    fn min_interval(&self) -> Duration {
        self.fixture.node.config().probe_period / 5
    }

    /// Asserts that the next round starts after `interval`, give or take 50% jitter.
    fn assert_interval(&mut self, interval: Duration) -> Packet<Id> {
        let ended = self.fixture.now;
        let request = self.next_request();
        let took = self.fixture.now.duration_since(ended);
        assert!(
            took >= interval / 2,
            "waited {took:?}, expected about {interval:?}"
        );
        assert!(
            took <= interval * 3 / 2,
            "waited {took:?}, expected about {interval:?}"
        );
        request
    }
}

fn nonce_of(request: &Packet<Id>) -> u32 {
    let Message::Compare { nonce, .. } = request.header.message else {
        panic!("expected Compare, got {request:?}")
    };
    nonce
}

fn empty_response(view: &View<Id>, entry: &Entry<Id>) -> Entry<Id> {
    match entry {
        Entry::All(_) => Entry::Equal,
        Entry::Split(span) => Entry::Sums(*span, view.sums(&parts(*span, 16))),
        Entry::Members(span, _) => Entry::Members(*span, vec![]),
        Entry::Equal | Entry::Sums(..) => panic!("not a request entry: {entry:?}"),
    }
}

fn compare_requests(sent: Vec<Packet<Id>>) -> Vec<Packet<Id>> {
    let is_request = |packet: &Packet<Id>| matches!(packet.header.message, Message::Compare { .. });
    sent.into_iter().filter(is_request).collect()
}

/// Changes the digests at the selected indices to a different nonzero value.
fn perturb(mut sums: Vec<u32>, wanted: impl Fn(usize) -> bool) -> Vec<u32> {
    for (index, sum) in sums.iter_mut().enumerate() {
        if wanted(index) {
            *sum = if *sum == 1 { 2 } else { 1 };
        }
    }
    sums
}

/// The first round starts with the root digest, a fifth of a probe period (with jitter) after
/// joining.
/// Rule: REC-3
#[test]
fn round_starts_with_root_digest() {
    let config = Config::lan();
    for seed in 0..20_u16 {
        let mut initiator = Initiator::new(&config, seed + 1);
        let first = initiator.assert_interval(config.probe_period / 5);
        let Message::Compare { echo: 0, nonce } = first.header.message else {
            panic!("{first:?}")
        };
        assert_ne!(nonce, 0);
        let body = first.body();
        assert_eq!((body.flags, body.applied), (0, None));
        assert_eq!(body.entries, [Entry::All(initiator.view().total())]);
        assert!(
            initiator
                .fixture
                .node
                .member(&first.header.dst.addr)
                .is_some()
        );
    }
}

/// For each mismatched range, the initiator lists its members if they are few, and requests a split
/// otherwise.
/// Rule: REC-5
#[test]
fn mismatched_digests_are_followed_up() {
    let spans = parts(FULL_RANGE, 16);
    for others in [30, 190, 230, 600, 1_000] {
        for max in [1, 12, 13, 16] {
            let mut initiator = Initiator::new(&Config::lan(), others);
            let view = initiator.view();
            let list_max = if max > 12 { 48 } else { 12 };
            let expected = spans[..max].iter().map(|span| {
                let known: Vec<_> = view.within(*span).collect();
                if known.len() > list_max {
                    Entry::Split(*span)
                } else {
                    Entry::Members(
                        *span,
                        known
                            .iter()
                            .map(|entry| alive(entry.member.id, 0))
                            .collect(),
                    )
                }
            });
            let mut expected: Vec<_> = expected.collect();
            let sums = perturb(view.sums(&spans), |index| index < max);
            let request = merge_pages(initiator.follow_ups(sums), &spans);
            expected.sort_by_key(range_start);
            assert_eq!(request, expected, "{others} members, {max} differ");
        }
    }
}

/// Sorts the entries by range and rejoins member lists that were split across datagrams.
fn merge_pages(mut request: Vec<Entry<Id>>, spans: &[Span]) -> Vec<Entry<Id>> {
    request.sort_by_key(range_start);
    let mut whole: Vec<Entry<Id>> = vec![];
    for entry in request {
        let next_position = !spans.iter().any(|span| span.0 == range_start(&entry));
        match (whole.last_mut(), entry) {
            (Some(Entry::Members(span, records)), Entry::Members(rest, more)) if next_position => {
                assert_eq!(span.1 + 1, rest.0);
                span.1 = rest.1;
                records.extend(more);
            }
            (_, entry) => whole.push(entry),
        }
    }
    whole
}

fn range_start(entry: &Entry<Id>) -> u32 {
    match entry {
        Entry::Split(span) | Entry::Members(span, _) => span.0,
        Entry::All(_) | Entry::Equal | Entry::Sums(..) => panic!("{entry:?}"),
    }
}

/// A zero digest means that the peer has no members in the range, so the initiator sends them all.
/// Rule: REC-5
#[test]
fn zero_digest_gets_all_members_in_pages() {
    let mut initiator = Initiator::new(&Config::lan(), 1_500);
    let view = initiator.view();
    let span = part(FULL_RANGE, 3, 4);
    let mut sums = view.sums(&parts(FULL_RANGE, 4));
    sums[3] = 0;
    let request = initiator.follow_ups(sums);
    assert!(request.len() > 1);
    let mut next_position = u64::from(span.0);
    let mut records = vec![];
    for entry in request {
        let Entry::Members(covered, page) = entry else {
            panic!("{entry:?}")
        };
        assert_eq!(u64::from(covered.0), next_position);
        next_position = u64::from(covered.1) + 1;
        records.extend(page);
    }
    assert_eq!(next_position, u64::from(span.1) + 1);
    let all: Vec<_> = view
        .within(span)
        .map(|entry| alive(entry.member.id, 0))
        .collect();
    assert_eq!(records, all);
}

/// Rule: REC-6
#[test]
fn next_page_is_requested() {
    let mut initiator = Initiator::new(&Config::lan(), 100);
    let view = initiator.view();
    let spans = parts(FULL_RANGE, 16);
    let first = initiator.next_request();
    let sums = Entry::Sums(FULL_RANGE, perturb(view.sums(&spans), |index| index == 5));
    let request = initiator
        .respond(&first, &[sums])
        .expect("follow-up request");
    let [Entry::Members(span, _)] = request.body().entries[..] else {
        panic!("{request:?}")
    };
    assert_eq!(span, spans[5]);
    let covered = (span.0, span.0 + 12_345);
    let page = Entry::Members(covered, vec![alive(id(2_000), 0)]);
    let request = initiator
        .respond(&request, &[page])
        .expect("follow-up request");
    assert!(initiator.fixture.node.member(&id(2_000).addr).is_some());
    let rest = (covered.1 + 1, span.1);
    let known: Vec<_> = initiator
        .view()
        .within(rest)
        .map(|entry| alive(entry.member.id, 0))
        .collect();
    assert_eq!(request.body().entries, [Entry::Members(rest, known)]);
    assert_eq!(
        initiator.respond(&request, &[Entry::Members(rest, vec![])]),
        None
    );
}

/// The number of entries per request at most doubles with each response, up to 64.
/// Rule: REC-7
#[test]
fn request_window_grows() {
    let mut initiator = Initiator::new(&Config::lan(), 10);
    let first = initiator.next_request();
    let sums = perturb(initiator.view().sums(&parts(FULL_RANGE, 255)), |_| true);
    let mut next = initiator.respond(&first, &[Entry::Sums(FULL_RANGE, sums)]);
    let mut counts = vec![];
    while let Some(request) = next {
        let entries = request.body().entries;
        counts.push(entries.len());
        let responses: Vec<_> = entries
            .iter()
            .map(|entry| initiator.empty_response(entry))
            .collect();
        next = initiator.respond(&request, &responses);
    }
    // The first request had a window of eight entries and was answered, so the window doubled.
    assert_eq!(counts[0], 16);
    assert!(
        counts.windows(2).all(|pair| pair[1] <= pair[0] * 2),
        "{counts:?}"
    );
    assert_eq!(counts.iter().max(), Some(&64), "{counts:?}");
    assert_eq!(counts.iter().sum::<usize>(), 255);
}

/// Rule: REC-7
#[test]
fn unanswered_entries_are_repeated() {
    let mut initiator = Initiator::new(&Config::lan(), 10);
    let first = initiator.next_request();
    let sums = perturb(initiator.view().sums(&parts(FULL_RANGE, 20)), |_| true);
    let mut next = initiator.respond(&first, &[Entry::Sums(FULL_RANGE, sums)]);
    let mut answered = vec![];
    let mut datagrams = 0;
    while let Some(request) = next {
        let mut entries = request.body().entries;
        assert!(
            entries.iter().all(|entry| !answered.contains(entry)),
            "range requested twice"
        );
        entries.truncate(3);
        let responses: Vec<_> = entries
            .iter()
            .map(|entry| initiator.empty_response(entry))
            .collect();
        answered.extend(entries);
        next = initiator.respond(&request, &responses);
        datagrams += 1;
    }
    assert_eq!((answered.len(), datagrams), (20, 7));
}

/// Leaves `request` unanswered until the round fails, and returns the timeout of each attempt.
fn attempts(initiator: &mut Initiator, request: &Packet<Id>) -> Vec<Duration> {
    let mut sent_at = initiator.fixture.now;
    let mut attempts = vec![];
    let unanswered = initiator.fixture.node.stats().comparisons_unanswered;
    while initiator.fixture.node.stats().comparisons_unanswered == unanswered {
        let sent = initiator.fixture.step();
        sent.iter()
            .for_each(|packet| initiator.fixture.ack_ping(packet));
        let ended = initiator.fixture.node.stats().comparisons_unanswered > unanswered;
        let again = compare_requests(sent);
        if ended || !again.is_empty() {
            attempts.push(initiator.fixture.now.duration_since(sent_at));
            sent_at = initiator.fixture.now;
        }
        for again in again {
            assert_eq!(again.header.dst, request.header.dst);
            assert_eq!(again.comparison, request.comparison);
        }
    }
    attempts
}

/// A request is sent three times. Its timeout is based on the last round trip and grows with each
/// attempt.
/// Rule: REC-7
#[test]
fn request_is_sent_three_times() {
    let config = Config::lan();
    let rtt = config.probe_rtt;
    for (took, timeout) in [(1, rtt / 16), (50, millis(200)), (400, rtt)] {
        let mut initiator = Initiator::new(&config, 10);
        let first = initiator.next_request();
        initiator.fixture.now = initiator.fixture.now + millis(took);
        let sums = Entry::Sums(
            FULL_RANGE,
            perturb(initiator.view().sums(&parts(FULL_RANGE, 16)), |index| {
                index == 0
            }),
        );
        let request = initiator
            .respond(&first, &[sums])
            .expect("follow-up request");
        let waited = attempts(&mut initiator, &request);
        assert_eq!(waited, [timeout, timeout * 2, timeout * 3], "{took} ms");
    }
}

/// The first request of a round is not retried, because the peer may be down and any other peer
/// will do.
/// Rule: REC-7
#[test]
fn first_request_is_not_retried() {
    let config = Config::lan();
    let mut initiator = Initiator::new(&config, 10);
    let first = initiator.next_request();
    assert_eq!(attempts(&mut initiator, &first), [config.probe_rtt]);
}

/// Rule: REC-7
#[test]
fn timeout_doubles_with_each_late_response_until_one_is_prompt() {
    let config = Config::lan();
    let mut initiator = Initiator::new(&config, 10);
    for (factor, is_late) in [
        (1, false),
        (1, true),
        (2, false),
        (2, true),
        (4, true),
        (8, true),
        (16, true),
        (16, true),
    ] {
        let first = initiator.next_request();
        let timeouts = attempts(&mut initiator, &first);
        assert_eq!(timeouts, [config.probe_rtt * factor]);
        if is_late {
            assert!(initiator.respond(&first, &[Entry::Equal]).is_none());
        }
    }

    for (took, timeout) in [(millis(600), seconds(8)), (millis(499), config.probe_rtt)] {
        let first = initiator.next_request();
        initiator.fixture.now = initiator.fixture.now + took;
        assert!(initiator.respond(&first, &[Entry::Equal]).is_none());
        let first = initiator.next_request();
        assert_eq!(attempts(&mut initiator, &first), [timeout]);
    }
}

/// A `Challenge` makes the node resend its request with the token, once per round and without an
/// `Announce`.
/// Rule: REC-10
#[test]
fn challenged_request_is_resent_with_token() {
    let mut initiator = Initiator::new(&Config::lan(), 10);
    let first = initiator.next_request();
    let Message::Compare { nonce: echo, .. } = first.header.message else {
        panic!("{first:?}")
    };
    let challenge = |cookie| packet(first.header.dst, id(0), Message::Challenge { echo, cookie });
    assert_eq!(initiator.fixture.deliver_packet(&challenge(77)), Ok(()));
    let sent = initiator.fixture.drain_sent();
    assert_eq!(sent.len(), 1, "{sent:?}");
    assert!(matches!(
        sent[0].header.message,
        Message::Compare { echo: 77, .. }
    ));
    assert_eq!(sent[0].comparison, first.comparison);
    assert_eq!(initiator.fixture.deliver_packet(&challenge(77)), Ok(()));
    assert_eq!(
        compare_requests(initiator.fixture.drain_sent()),
        [],
        "request should be resent only once"
    );
}

/// Rule: REC-10
#[test]
fn request_echoes_nonce_of_last_response() {
    let mut initiator = Initiator::new(&Config::lan(), 300);
    let first = initiator.next_request();
    let sums = perturb(initiator.view().sums(&parts(FULL_RANGE, 16)), |index| {
        index == 0
    });
    let request = initiator
        .respond(&first, &[Entry::Sums(FULL_RANGE, sums)])
        .expect("follow-up request");
    assert!(matches!(
        request.header.message,
        Message::Compare { echo: 101, .. }
    ));
}

/// Late, duplicate and unsolicited responses trigger no follow-up, but their records are applied if
/// they echo our nonce.
/// Rule: REC-7
#[test]
fn unsolicited_response_has_no_follow_up() {
    // New records would otherwise trigger a gossip round.
    let quiet = Config::lan().with(|settings| settings.periodic_gossip = None);
    let mut initiator = Initiator::new(&quiet.expect("valid config"), 100);
    // The peer of an earlier round holds a valid nonce too.
    let earlier = initiator.next_request();
    assert_eq!(initiator.respond(&earlier, &[Entry::Equal]), None);
    let first = initiator.next_request();
    let peer = first.header.dst;
    let words = (nonce_of(&first), 3);
    let foreign = earlier.header.dst;
    assert_ne!(foreign, peer);
    let wrong_sums = Entry::Sums(FULL_RANGE, vec![7; 16]);
    let elsewhere = Entry::Sums((0, 1 << 30), vec![7; 2]);
    let due = initiator.fixture.node.poll_timeout();
    // A response that does not echo the nonce is ignored.
    for echo in [0, words.0 ^ 1] {
        let forged = [
            wrong_sums.clone(),
            Entry::Members((0, 9), vec![alive(id(2_001), 0)]),
        ];
        let forged = flagged_differences(peer, id(0), (echo, 3), FULL, &forged);
        assert_eq!(initiator.fixture.deliver_packet(&forged), Ok(()));
        assert_eq!(initiator.fixture.drain_sent(), []);
        assert_eq!(initiator.fixture.node.poll_timeout(), due);
        assert!(initiator.fixture.node.member(&id(2_001).addr).is_none());
    }
    let unsolicited = [
        (foreign, vec![wrong_sums.clone()]),
        (foreign, vec![Entry::Equal]),
        (peer, vec![elsewhere]),
        (
            peer,
            vec![Entry::Members((0, 9), vec![alive(id(2_000), 0)])],
        ),
        (peer, vec![]),
    ];
    for (from, entries) in unsolicited {
        let request = if from == peer { &first } else { &earlier };
        let response = differences(from, id(0), (nonce_of(request), 3), &entries);
        assert_eq!(initiator.fixture.deliver_packet(&response), Ok(()));
        assert_eq!(initiator.fixture.drain_sent(), [], "{entries:?}");
        assert_eq!(initiator.fixture.node.poll_timeout(), due, "{entries:?}");
    }
    assert!(initiator.fixture.node.member(&id(2_000).addr).is_some());
    assert_eq!(initiator.fixture.node.stats().comparisons_equal, 1);

    // Deliver the expected response, then duplicates during and after the round.
    let response = differences(peer, id(0), words, &[wrong_sums]);
    assert_eq!(initiator.fixture.deliver_packet(&response), Ok(()));
    assert_eq!(compare_requests(initiator.fixture.drain_sent()).len(), 1);
    let due = initiator.fixture.node.poll_timeout();
    for _ in 0..2 {
        assert_eq!(initiator.fixture.deliver_packet(&response), Ok(()));
        assert_eq!(initiator.fixture.drain_sent(), []);
        assert_eq!(initiator.fixture.node.poll_timeout(), due);
    }
    let full = flagged_differences(peer, id(0), words, FULL, &[]);
    assert_eq!(initiator.fixture.deliver_packet(&full), Ok(()));
    let due = initiator.fixture.node.poll_timeout();
    for late in [response, full] {
        assert_eq!(initiator.fixture.deliver_packet(&late), Ok(()));
        assert_eq!(initiator.fixture.drain_sent(), []);
        assert_eq!(initiator.fixture.node.poll_timeout(), due);
    }
}

/// The interval doubles after each round that finds equal digests, up to the configured interval.
/// Rule: REC-13
#[test]
fn equal_views_double_interval() {
    let mut initiator = Initiator::new(&Config::lan(), 10);
    let mut interval = initiator.min_interval();
    let base = initiator.interval();
    let mut request = initiator.assert_interval(interval);
    for _ in 0..10 {
        assert_eq!(initiator.respond(&request, &[Entry::Equal]), None);
        interval = (interval * 2).min(base);
        request = initiator.assert_interval(interval);
    }
    assert_eq!(interval, base);
    assert_eq!(initiator.fixture.node.stats().comparisons_equal, 10);
}

/// Runs rounds until the interval has reached its configured value, and returns the next request.
fn reach_base_interval(initiator: &mut Initiator) -> Packet<Id> {
    loop {
        let request = initiator.next_request();
        let waited = initiator.fixture.now;
        assert_eq!(initiator.respond(&request, &[Entry::Equal]), None);
        if waited > Instant::ZERO + seconds(60) {
            return initiator.next_request();
        }
    }
}

/// Completes the round with `here` records that are new to the node and `there` that were new to
/// the peer.
fn finish_round(initiator: &mut Initiator, request: &Packet<Id>, here: u16, there: u16) {
    let spans = parts(FULL_RANGE, 2);
    let sums = perturb(initiator.view().sums(&spans), |index| index == 0);
    let next = initiator
        .respond(request, &[Entry::Sums(FULL_RANGE, sums)])
        .expect("follow-up request");
    let Entry::Members(span, _) = next.body().entries[0] else {
        panic!("{next:?}")
    };
    let names = initiator.nonce as u16;
    let new = (0..here)
        .map(|n| alive(id_gen(1 + n % 5, names + n), 0))
        .collect();
    let words = (nonce_of(&next), initiator.nonce);
    let mut response = differences(next.header.dst, id(0), words, &[Entry::Members(span, new)]);
    response.comparison[1..3].copy_from_slice(&there.to_be_bytes());
    assert_eq!(initiator.fixture.deliver_packet(&response), Ok(()));
    assert_eq!(compare_requests(initiator.fixture.drain_sent()), []);
}

/// Records that were new to either side shorten the interval.
/// Rule: REC-13
#[test]
fn new_records_shorten_interval() {
    for (here, there) in [(1, 0), (0, 1), (2, 3), (0, 65_535)] {
        let mut initiator = Initiator::new(&Config::lan(), 8);
        let request = reach_base_interval(&mut initiator);
        finish_round(&mut initiator, &request, here, there);
        let found = u32::from(here) + u32::from(there);
        let interval = (initiator.interval() / (1 + found)).max(initiator.min_interval());
        initiator.assert_interval(interval);
    }
}

/// While digests differ but neither side learns anything, the interval backs off to eight times its
/// base value.
/// Rule: REC-13
#[test]
fn rounds_without_progress_back_off() {
    let mut initiator = Initiator::new(&Config::lan(), 8);
    let mut request = reach_base_interval(&mut initiator);
    let base = initiator.interval();
    for times in [2, 4, 8, 8] {
        finish_round(&mut initiator, &request, 0, 0);
        request = initiator.assert_interval(base * times);
    }
    assert_eq!(initiator.fixture.node.stats().comparisons_fruitless, 4);
    assert_eq!(initiator.respond(&request, &[Entry::Equal]), None);
    initiator.assert_interval(base);
}

/// Rule: REC-13
#[test]
fn unresponsive_or_busy_peer_keeps_interval() {
    let mut initiator = Initiator::new(&Config::lan(), 8);
    let request = reach_base_interval(&mut initiator);
    attempts(&mut initiator, &request);
    let base = initiator.interval();
    let request = initiator.assert_interval(base);
    assert_eq!(initiator.respond_with_flags(&request, BUSY, &[]), None);
    assert_eq!(initiator.fixture.node.stats().comparisons_unanswered, 2);
    initiator.assert_interval(base);
}

/// Rule: REC-13
#[test]
fn repeated_busy_backs_off() {
    let mut initiator = Initiator::new(&Config::lan(), 8);
    let mut request = initiator.next_request();
    // Another peer may not be busy, so the backoff starts only after four attempts.
    for times in [1, 1, 1, 1, 2, 4, 8] {
        assert_eq!(initiator.respond_with_flags(&request, BUSY, &[]), None);
        request = initiator.assert_interval(initiator.min_interval() * times);
    }
}

/// A node that moves to the address of its anti-entropy peer does not send requests to itself.
/// Rule: OWN-4
#[test]
fn moved_node_sends_no_request_to_itself() {
    let mut initiator = Initiator::new(&Config::lan(), 8);
    let peer = initiator.next_request().header.dst;
    let here = Id {
        generation: 9,
        ..peer
    };
    let now = initiator.fixture.now;
    assert_eq!(initiator.fixture.node.set_identity(now, here), Ok(()));
    for _ in 0..200 {
        for packet in initiator.fixture.step() {
            assert_ne!(packet.header.dst.addr, here.addr, "{packet:?}");
        }
    }
}

/// A round ends after the root digest if the member table of either side is full.
/// Rule: REC-14
#[test]
fn full_table_ends_round() {
    let mut initiator = Initiator::new(&Config::lan(), 8);
    let request = reach_base_interval(&mut initiator);
    let sums = Entry::Sums(FULL_RANGE, vec![7; 16]);
    let response = [sums];
    assert_eq!(
        initiator.respond_with_flags(&request, FULL, &response),
        None
    );
    assert_eq!(initiator.fixture.node.stats().comparisons_fruitless, 1);

    let mut initiator = Initiator::new(&Config::lan(), 8);
    let full = Config::lan()
        .with(|settings| settings.members_max = 8)
        .expect("valid config");
    initiator
        .fixture
        .node
        .set_config(initiator.fixture.now, full)
        .expect("valid config");
    let request = reach_base_interval(&mut initiator);
    assert_eq!(request.body().flags, FULL);
    assert_eq!(initiator.respond(&request, &response), None);
    assert_eq!(initiator.fixture.node.stats().comparisons_fruitless, 1);
}

/// The first `Feed` starts a round immediately. Its sender is preferred, being reachable and well
/// informed, unless a shortened feed suggests that many nodes are joining through it.
/// Rule: REC-15
#[test]
fn first_feed_starts_round() {
    for (seed, last) in (0..10).flat_map(|seed| [(seed, 9), (seed, 4), (seed, 1)]) {
        let mut node = support::node(id(0), Config::lan(), seed);
        let now = Instant::ZERO;
        node.announce(now, &id(1).addr)
            .expect("not the local address");
        let packets = support::wire::sent(&mut node, now);
        let Message::Announce { nonce: echo, .. } = packets[0].1.header.message else {
            panic!("{packets:?}")
        };
        let known = (2..=last).map(|n| Member::alive(id(n)));
        let feed = packet(id(1), id(0), Message::Feed { echo }).members(known);
        assert_eq!(support::wire::receive(&mut node, now, &feed), Ok(()));
        let mut initiator = Initiator {
            fixture: Fixture { node, now },
            nonce: 1,
        };
        let request = initiator.next_request();
        assert_eq!(initiator.fixture.now, now);
        assert_eq!(request.header.dst == id(1), last != 4, "{last} members");
        assert_eq!(initiator.respond(&request, &[Entry::Equal]), None);
        // A later feed does not trigger another round.
        let feed = packet(id(2), id(0), Message::Feed { echo: 0 });
        assert_eq!(initiator.fixture.deliver_packet(&feed), Ok(()));
        let interval = initiator.min_interval() * 2;
        initiator.assert_interval(interval);
    }
}

/// At most 1,024 ranges are pending, even if the peer keeps reporting mismatches.
/// Rule: REC-12
#[test]
fn pending_ranges_are_limited() {
    let unlimited = Config::lan().with(|settings| {
        settings.reconciliation_bytes_per_second = u32::MAX.try_into().expect("nonzero");
    });
    let mut initiator = Initiator::new(&unlimited.expect("valid config"), 15_000);
    let view = initiator.view();
    let mut next = Some(initiator.next_request());
    let mut provoked = 0;
    let mut requested = 0;
    while let Some(request) = next {
        let entries = request.body().entries;
        let limited = initiator.fixture.node.stats().comparisons_limited > 0;
        let responses: Vec<_> = match &entries[0] {
            Entry::All(_) if !limited => vec![Entry::Sums(FULL_RANGE, vec![7; 255])],
            Entry::Split(span) if !limited => vec![Entry::Sums(*span, vec![7; 255])],
            // Only 15 entries fit a response, because sixteen digests take about 70 bytes.
            Entry::All(_)
            | Entry::Split(_)
            | Entry::Members(..)
            | Entry::Equal
            | Entry::Sums(..) => entries
                .iter()
                .take(15)
                .map(|entry| empty_response(&view, entry))
                .collect(),
        };
        if limited {
            requested += responses.len();
        } else {
            provoked += 255;
        }
        assert!(
            requested <= 2_000 && provoked <= 10_000,
            "round did not terminate"
        );
        next = initiator.respond(&request, &responses);
    }
    // The slack covers ranges in flight when the limit was hit, and a few lists that need two
    // pages.
    assert!((1_000..1_300).contains(&requested), "{requested}");
    assert!(provoked > 1_024, "{provoked}");
}

/// A round ends after 2,048 datagrams, even if each response covers only a single position.
/// Rule: REC-12
#[test]
fn datagrams_per_round_are_limited() {
    let mut initiator = Initiator::new(&Config::lan(), 10);
    let first = initiator.next_request();
    let sums = Entry::Sums(FULL_RANGE, vec![7]);
    let mut next = initiator.respond(&first, &[sums]);
    let mut datagrams = 1;
    while initiator.fixture.node.stats().comparisons_fruitless == 0 {
        // Without an immediate follow-up, the node is waiting for its rate limit.
        let request = next.take().unwrap_or_else(|| initiator.next_request());
        datagrams += 1;
        assert!(datagrams <= 2_048, "round did not terminate");
        let (Entry::Members(span, _) | Entry::Split(span)) = request.body().entries[0] else {
            panic!("{request:?}")
        };
        next = initiator.respond(&request, &[Entry::Members((span.0, span.0), vec![])]);
    }
    assert_eq!(datagrams, 2_048);
}

/// A round is aborted after 60 probe periods, even if the peer keeps it alive with slow, minimal
/// responses.
/// Rule: REC-12
#[test]
fn round_times_out_after_60_probe_periods() {
    let config = Config::lan();
    let mut initiator = Initiator::new(&config, 10);
    let first = initiator.next_request();
    let start = initiator.fixture.now;
    let slow = config.probe_rtt * 4 / 5;
    initiator.fixture.advance_acking(slow);
    let mut next = initiator.respond(&first, &[Entry::Sums(FULL_RANGE, vec![7])]);
    let mut took = slow;
    while let Some(request) = next.take() {
        let (Entry::Members(span, _) | Entry::Split(span)) = request.body().entries[0] else {
            panic!("{request:?}")
        };
        initiator.fixture.advance_acking(slow);
        took = initiator.fixture.now.duration_since(start);
        assert!(took <= config.probe_period * 61, "round did not terminate");
        next = initiator.respond(&request, &[Entry::Members((span.0, span.0), vec![])]);
    }
    assert!(took >= config.probe_period * 60, "{took:?}");
    assert_eq!(initiator.fixture.node.stats().comparisons_cut_short, 1);
}

/// Rule: REC-11
#[test]
fn requests_are_rate_limited() {
    let rate = 2_000_u32;
    let slow = Config::lan().with(|settings| {
        settings.reconciliation_bytes_per_second = rate.try_into().expect("nonzero");
    });
    let mut initiator = Initiator::new(&slow.expect("valid config"), 1_500);
    let first = initiator.next_request();
    let start = initiator.fixture.now;
    let mut next = initiator.respond(&first, &[Entry::Sums(FULL_RANGE, vec![0])]);
    let mut sent = first.bytes(initiator.fixture.wire()).len();
    while initiator.fixture.node.stats().comparisons_fruitless == 0 {
        let request = next.take().unwrap_or_else(|| initiator.next_request());
        sent += request.bytes(initiator.fixture.wire()).len();
        let passed = initiator.fixture.now.duration_since(start).as_micros() as usize;
        let allowed = rate as usize + passed * rate as usize / 1_000_000 + 1_232;
        assert!(sent <= allowed, "{sent} of {allowed}");
        let entries = request.body().entries;
        let responses: Vec<_> = entries
            .iter()
            .map(|entry| initiator.empty_response(entry))
            .collect();
        next = initiator.respond(&request, &responses);
    }
    assert!(
        sent > 10_000,
        "expected all 1,500 records, got {sent} bytes"
    );
    assert!(initiator.fixture.node.stats().comparisons_limited > 0);
}

/// Jitter of up to 50% does not shift the mean interval.
/// Rule: REC-13
#[test]
fn jitter_preserves_mean_interval() {
    let mut initiator = Initiator::new(&Config::lan(), 8);
    let mut request = reach_base_interval(&mut initiator);
    let base = initiator.interval();
    for (found, interval) in [(0, base * 8), (1, base / 2), (2, base / 3)] {
        let mut total = Duration::ZERO;
        let mut count = 0;
        for round in 0..400 {
            finish_round(&mut initiator, &request, 0, found);
            let ended = initiator.fixture.now;
            request = initiator.next_request();
            if round >= 5 {
                total += initiator.fixture.now.duration_since(ended);
                count += 1;
            }
        }
        let mean = total / count;
        let range = interval * 94 / 100..interval * 106 / 100;
        assert!(
            range.contains(&mean),
            "mean is {mean:?}, expected about {interval:?}"
        );
    }
}

/// A node with an infinite anti-entropy interval still runs rounds after joining.
/// Rule: REC-13
#[test]
fn infinite_interval_is_allowed() {
    let config =
        Config::lan().with(|settings| settings.reconciliation = Some(Duration::MAX.into()));
    let mut initiator = Initiator::new(&config.expect("valid config"), 8);
    let mut interval = initiator.min_interval();
    for _ in 0..12 {
        let first = initiator.assert_interval(interval);
        let mut next = initiator.respond(&first, &[Entry::Sums(FULL_RANGE, vec![7; 2])]);
        while let Some(request) = next {
            let entries = request.body().entries;
            let responses: Vec<_> = entries
                .iter()
                .map(|entry| initiator.empty_response(entry))
                .collect();
            next = initiator.respond(&request, &responses);
        }
        interval *= 2;
    }
    assert_eq!(initiator.fixture.node.stats().comparisons_fruitless, 12);
}

/// The next round goes to a member that has returned from `Down`, because it may have been on the
/// other side of a partition.
/// Rule: REC-16
#[test]
fn returned_member_is_next_peer() {
    let mut initiator = Initiator::new(&Config::lan(), 40);
    reach_base_interval(&mut initiator);
    let back = id(7);
    initiator
        .fixture
        .node
        .merge(initiator.fixture.now, [support::member(7, 0, State::Down)]);
    initiator.fixture.advance_acking(seconds(60));
    assert_eq!(initiator.fixture.state(7), Some(State::Down));
    // Complete a round, so that no other is in progress or about to start.
    let request = initiator.next_request();
    assert_eq!(initiator.respond(&request, &[Entry::Equal]), None);

    // The member refutes first and then validates its address.
    let cookie = initiator
        .fixture
        .exchange(7, Message::Announce { nonce: 5, proof: 0 });
    assert!(matches!(
        cookie[0].header.message,
        Message::TurnUndead { .. }
    ));
    let announce = Message::Announce { nonce: 5, proof: 0 };
    let refuted = packet(back, id(0), announce).incarnation(1);
    assert_eq!(initiator.fixture.deliver_packet(&refuted), Ok(()));
    let sent = initiator.fixture.drain_sent();
    let Message::Challenge { cookie, .. } = sent[0].header.message else {
        panic!("{sent:?}")
    };
    let proof = Message::Announce {
        nonce: 5,
        proof: cookie,
    };
    let verified = packet(back, id(0), proof).incarnation(1);
    assert_eq!(initiator.fixture.deliver_packet(&verified), Ok(()));
    assert_eq!(initiator.fixture.state(7), Some(State::Alive));
    let min_interval = initiator.min_interval();
    let request = initiator.assert_interval(min_interval);
    assert_eq!(request.header.dst, back);
}
