//! Gossip bursts and the outgoing rate limit, which must never delay probes.

use crate::support;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;

use foca_core::{Config, Instant, Message, State};
use support::fixture::Fixture;
use support::wire::{Packet, packet};
use support::{Id, Policy, id, member, millis, on_both_wires, seconds, transmits};

const OTHERS: u16 = 20;
/// The members that the updates are about. They are down, so the cluster size is unaffected.
const BACKLOG: std::ops::Range<u16> = 1_000..3_000;
/// The value of `transmissions` in a cluster of 21 members.
const TRANSMISSIONS: usize = 6;
const BURST: u64 = 64 * 1_024;

struct Sent {
    at: Instant,
    bytes: u64,
    packet: Packet<Id>,
}

impl Sent {
    const fn is_gossip(&self) -> bool {
        matches!(self.packet.header.message, Message::Gossip)
    }

    fn is_bare(&self) -> bool {
        self.packet.members.is_empty() && self.packet.items.is_empty()
    }
}

fn limited(config: &Config, bytes_per_second: u32) -> Config {
    let limit = NonZeroU32::new(bytes_per_second);
    config
        .with(|settings| settings.bytes_per_second_max = limit)
        .expect("valid config")
}

fn with_burst(config: &Config) -> Config {
    let burst = u32::try_from(BURST).ok().and_then(NonZeroU32::new);
    config
        .with(|settings| settings.gossip_burst_bytes_per_second = burst)
        .expect("valid config")
}

fn without_burst(config: &Config) -> Config {
    config
        .with(|settings| settings.gossip_burst_bytes_per_second = None)
        .expect("valid config")
}

/// Appends all queued datagrams to the log, acking each `Ping`.
fn flush(fixture: &mut Fixture, log: &mut Vec<Sent>) {
    loop {
        let datagrams = transmits(&mut fixture.node, fixture.now);
        if datagrams.is_empty() {
            return;
        }
        for (_, datagram) in datagrams {
            let packet = Packet::read(fixture.wire(), &datagram);
            fixture.ack_ping(&packet);
            let at = fixture.now;
            let bytes = datagram.len() as u64;
            log.push(Sent { at, bytes, packet });
        }
    }
}

fn advance(fixture: &mut Fixture, duration: Duration) -> Vec<Sent> {
    let end = fixture.now + duration;
    let mut log = Vec::new();
    flush(fixture, &mut log);
    while fixture.node.poll_timeout().is_some_and(|at| at <= end) {
        fixture.fire_timer();
        flush(fixture, &mut log);
    }
    fixture.now = end;
    log
}

fn with_backlog(config: &Config) -> Fixture {
    let mut fixture = Fixture::new(config, OTHERS).with_verified_peers();
    fixture
        .node
        .merge(fixture.now, BACKLOG.map(|n| member(n, 0, State::Down)));
    fixture
}

fn rounds(log: &[Sent]) -> Vec<Instant> {
    let gossip = log.iter().filter(|sent| sent.is_gossip());
    let rounds: BTreeSet<Instant> = gossip.map(|sent| sent.at).collect();
    rounds.into_iter().collect()
}

fn pauses(log: &[Sent]) -> Vec<Duration> {
    let rounds = rounds(log);
    let pairs = rounds.windows(2);
    pairs.map(|pair| pair[1].duration_since(pair[0])).collect()
}

/// Counts the transmissions of updates per member.
fn transmit_counts(log: &[Sent]) -> BTreeMap<Id, usize> {
    let mut times = BTreeMap::new();
    for member in log.iter().flat_map(|sent| &sent.packet.members) {
        *times.entry(member.id).or_default() += 1;
    }
    times
}

fn all_transmitted(log: &[Sent]) -> bool {
    let times = transmit_counts(log);
    BACKLOG
        .map(id)
        .all(|id| times.get(&id) == Some(&TRANSMISSIONS))
}

/// Asserts that the bytes sent never exceed a rate of `per_second` plus a burst of `ahead`.
fn assert_within(log: &[Sent], per_second: u64, ahead: u64) {
    let Some(first) = log.first() else { return };
    let mut sum = 0;
    for datagram in log {
        sum += datagram.bytes;
        let micros = datagram.at.duration_since(first.at).as_micros() as u64;
        let allowed = ahead + per_second * micros / 1_000_000;
        assert!(sum <= allowed, "{sum} of {allowed} at {}", datagram.at);
    }
}

/// A backlog of updates is gossiped at the burst rate, after which the normal interval resumes.
/// Rule: SCALE-5
#[test]
fn gossip_burst_keeps_byte_rate() {
    for config in on_both_wires(&Config::lan()) {
        let mut slow = with_backlog(&without_burst(&config));
        let mut fast = with_backlog(&with_burst(&config));
        let start = fast.now;
        let slow = advance(&mut slow, seconds(60));
        let mut log = advance(&mut fast, seconds(60));
        assert!(all_transmitted(&slow) && all_transmitted(&log));
        assert!(
            pauses(&slow)
                .iter()
                .all(|interval| *interval == millis(200))
        );

        log.retain(Sent::is_gossip);
        let one_round = 3 * config.datagram_bytes_max as u64;
        assert_within(&log, BURST, one_round);
        let bytes: u64 = log.iter().map(|sent| sent.bytes).sum();
        let end = |log: &[Sent]| {
            rounds(log)
                .last()
                .expect("gossip round")
                .duration_since(start)
        };
        assert!(end(&log) * 2 < end(&slow));
        let min = Duration::from_micros(bytes * 1_000_000 / BURST) + millis(600);
        assert!(end(&log) <= min, "burst rate not reached: {min:?}");

        // These updates fit one datagram, but are too many to be left to piggybacking.
        let few = (3_000..3_017).map(|n| member(n, 0, State::Down));
        fast.node.merge(fast.now, few);
        let after = pauses(&advance(&mut fast, seconds(5)));
        assert!(!after.is_empty() && after.iter().all(|interval| *interval >= millis(200)));
    }
}

/// Rule: SCALE-5
#[test]
fn broadcasts_cause_bursts_too() {
    for config in on_both_wires(&Config::lan()) {
        let [slow, fast] = [without_burst(&config), with_burst(&config)].map(|config| {
            let mut fixture = Fixture::with_broadcasts(&config, Policy::everything(), OTHERS)
                .with_verified_peers();
            // Use a peer's broadcasts, because local broadcasts are sent immediately.
            for n in 0..500_u16 {
                let item = [n.to_be_bytes(); 50].concat();
                let gossip = packet(id(1), id(0), Message::Gossip).items(&[&item]);
                assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
            }
            let start = fixture.now;
            let log = advance(&mut fixture, seconds(120));
            let items = log.iter().flat_map(|sent| &sent.packet.items);
            assert_eq!(items.count(), 500 * TRANSMISSIONS);
            rounds(&log).last().map(|end| end.duration_since(start))
        });
        let slow = slow.expect("gossip round");
        let fast = fast.expect("gossip round");
        assert!(fast * 2 < slow, "{fast:?} {slow:?}");
    }
}

/// `bytes_per_second_max` is never exceeded, and it delays updates without dropping any.
/// Rule: SCALE-6
#[test]
fn rate_limit_is_never_exceeded() {
    const LIMIT: u32 = 8 * 1_024;
    for config in on_both_wires(&Config::lan()) {
        for config in [config.clone(), without_burst(&config)] {
            let mut fixture = with_backlog(&limited(&config, LIMIT));
            let before = fixture.node.stats();
            let log = advance(&mut fixture, seconds(60));
            let bare = log.iter().filter(|sent| sent.is_bare());
            let bare_bytes: u64 = bare.map(|sent| sent.bytes).sum();
            assert_within(&log, LIMIT.into(), u64::from(LIMIT) + bare_bytes);
            assert!(all_transmitted(&log));
            let stats = fixture.node.stats();
            // Without bursts, the bucket can recover between any two gossip rounds.
            if config.gossip_burst_bytes_per_second.is_some() {
                assert!(stats.gossip_postponed > before.gossip_postponed);
            }
            assert!(stats.news_withheld > before.news_withheld);
            assert_eq!(stats.probes_started - before.probes_started, 60);
            assert_eq!(stats.probes_failed, 0);
        }
    }
}

/// Rule: ITEM-5
#[test]
fn local_broadcasts_wait_for_the_rate_limit() {
    const COUNT: u16 = 100;
    for config in on_both_wires(&Config::lan()) {
        let mut fixture =
            Fixture::with_broadcasts(&limited(&config, TIGHT), Policy::everything(), OTHERS)
                .with_verified_peers();
        advance(&mut fixture, seconds(30));
        // So tight a limit needs a full bucket, which a recent probe would have drawn from.
        while !advance(&mut fixture, millis(200)).is_empty() {}
        let start = fixture.now;
        let mut log = Vec::new();
        for n in 0..COUNT {
            let item = [n.to_be_bytes(); 50].concat();
            assert!(fixture.node.broadcast(fixture.now, &item).is_ok());
            log.extend(advance(&mut fixture, millis(10)));
        }
        assert!(log[0].at == start && log[0].packet.header.message == Message::Broadcast);
        assert!(fixture.node.stats().gossip_postponed > 0);
        log.extend(advance(&mut fixture, seconds(60)));

        assert_within(&log, TIGHT.into(), TIGHT.into());
        let items = log.iter().flat_map(|sent| &sent.packet.items);
        assert_eq!(items.count(), usize::from(COUNT) * TRANSMISSIONS);
    }
}

/// Returns configurations with and without periodic gossip.
fn with_and_without_rounds() -> impl Iterator<Item = Config> {
    let presets = [Config::lan(), Config::simple()];
    presets
        .into_iter()
        .flat_map(|config| on_both_wires(&config))
}

/// No other datagram has room for the longest broadcast, or seeks out the members that want it.
/// Rule: ITEM-5
#[test]
fn delayed_broadcasts_reach_an_interested_member_at_the_rate_limit() {
    const COUNT: u8 = 20;
    for config in with_and_without_rounds() {
        for (others, interested) in [(1, 1), (OTHERS, 1), (OTHERS, OTHERS)] {
            let mut policy = Policy::everything();
            policy.opted_out.extend((interested + 1..=others).map(id));
            let mut fixture = Fixture::with_broadcasts(&limited(&config, TIGHT), policy, others)
                .with_verified_peers();
            advance(&mut fixture, seconds(30));
            for n in 0..COUNT {
                let mut item = vec![n; config.datagram_bytes_max];
                while fixture.node.broadcast(fixture.now, &item).is_err() {
                    item.pop();
                }
            }
            // The limit allows two of them per second, and a round may repeat an item.
            let log = advance(&mut fixture, seconds(COUNT.into()));
            let items = log.iter().flat_map(|sent| &sent.packet.items);
            let sent = BTreeSet::from_iter(items.map(|item| item[0]));
            assert_eq!(sent.len(), usize::from(COUNT), "{interested} of {others}");
            assert_within(&log, TIGHT.into(), TIGHT.into());
        }
    }
}

/// A leave needs the gossip timer and the budget for itself.
/// Rule: ITEM-5
#[test]
fn leave_ends_the_rounds_for_delayed_broadcasts() {
    let config = limited(&Config::lan(), 100 * TIGHT);
    let mut fixture =
        Fixture::with_broadcasts(&config, Policy::everything(), OTHERS).with_verified_peers();
    for n in 0..100 {
        assert!(fixture.node.broadcast(fixture.now, &[n; 1_000]).is_ok());
    }
    advance(&mut fixture, millis(10));
    assert!(fixture.node.stats().gossip_postponed > 0);
    fixture.node.leave(fixture.now);
    let log = advance(&mut fixture, seconds(30));
    assert!(!log.is_empty() && log.iter().all(Sent::is_gossip));
}

/// The application's broadcasts must not take each byte of budget before a gossip round can.
/// Rule: ITEM-5
#[test]
fn local_broadcasts_do_not_starve_updates() {
    for config in with_and_without_rounds() {
        let mut fixture =
            Fixture::with_broadcasts(&limited(&config, TIGHT), Policy::everything(), OTHERS)
                .with_verified_peers();
        let failed = member(BACKLOG.start, 0, State::Down);
        let mut log = Vec::new();
        for n in 0..500_u16 {
            if n == 300 {
                fixture.node.merge(fixture.now, [failed]);
            }
            let item = [n.to_be_bytes(); 50].concat();
            assert!(fixture.node.broadcast(fixture.now, &item).is_ok());
            log.extend(advance(&mut fixture, millis(10)));
        }
        assert!(transmit_counts(&log).contains_key(&failed.id));
    }
}

/// A rate limit of a little over two full datagrams per second.
const TIGHT: u32 = 2_800;

/// Creates a node whose peers have pinged it for ten seconds, faster than its rate limit allows it
/// to ack.
fn flooded(config: &Config) -> (Fixture, Vec<Sent>) {
    let config = limited(config, TIGHT).with(|settings| settings.replies_max = 60_000);
    let mut fixture = Fixture::new(&config.expect("valid config"), OTHERS).with_verified_peers();
    fixture
        .node
        .merge(fixture.now, BACKLOG.map(|n| member(n, 0, State::Down)));
    let log = flood(&mut fixture, 10);
    (fixture, log)
}

fn flood(fixture: &mut Fixture, seconds: u32) -> Vec<Sent> {
    let mut log = Vec::new();
    for _ in 0..10 * seconds {
        for n in 1..=OTHERS {
            assert_eq!(fixture.deliver(n, Message::Ping { number: 1 }), Ok(()));
        }
        log.extend(advance(fixture, millis(100)));
    }
    log
}

/// Members that know only their seed keep probing it until it can tell them of each other.
/// Rule: SCALE-6
#[test]
fn acks_do_not_starve_updates_forever() {
    for config in on_both_wires(&Config::lan()) {
        let (mut fixture, _) = flooded(&config);
        for _ in 0..3 {
            let log = flood(&mut fixture, 15);
            let with_updates = log.iter().filter(|sent| !sent.is_bare());
            let update_bytes: u64 = with_updates.map(|sent| sent.bytes).sum();
            assert!((1..=TIGHT.into()).contains(&update_bytes), "{update_bytes}");
        }
    }
}

/// Pings and acks bypass the rate limit, but then carry no updates.
/// Rule: SCALE-7
#[test]
fn probes_bypass_rate_limit() {
    for config in on_both_wires(&Config::lan()) {
        let (fixture, log) = flooded(&config);
        let count = |is: fn(&Message<Id>) -> bool| {
            let datagrams = log.iter().filter(|sent| is(&sent.packet.header.message));
            datagrams.count()
        };
        let pings = count(|message| matches!(message, Message::Ping { .. }));
        assert_eq!((pings, fixture.node.stats().probes_failed), (10, 0));
        let acks = count(|message| matches!(message, Message::Ack { .. }));
        assert_eq!(acks, 100 * usize::from(OTHERS));
        let with_updates = log.iter().filter(|sent| !sent.is_bare());
        let update_bytes: u64 = with_updates.map(|sent| sent.bytes).sum();
        assert!(
            update_bytes <= TIGHT.into(),
            "updates exceed the initial burst: {update_bytes}"
        );
    }
}

/// Rule: SCALE-7
#[test]
fn suspect_notification_bypasses_rate_limit() {
    for config in on_both_wires(&Config::lan()) {
        let (mut fixture, _) = flooded(&config);
        let suspicion = [member(1, 0, State::Suspect)];
        fixture.node.merge(fixture.now, suspicion);
        let sent = fixture.exchange(1, Message::Ping { number: 1 });
        assert_eq!(sent.len(), 1);
        assert_eq!(sent[0].members, suspicion);
        let sent = fixture.exchange(2, Message::Ping { number: 1 });
        assert_eq!(sent[0].members, []);
    }
}

/// Rule: SCALE-7
#[test]
fn leave_notices_bypass_rate_limit() {
    let (mut fixture, _) = flooded(&Config::lan());
    fixture.node.leave(fixture.now);
    let log = advance(&mut fixture, millis(10));
    let notices = log
        .iter()
        .filter(|sent| sent.is_gossip() && !sent.is_bare());
    assert_eq!(notices.count(), usize::from(OTHERS));
}

/// A rate-limited node does not respond to `Announce`, and recovers two seconds after the flood
/// ends.
/// Rule: SCALE-8
#[test]
fn feed_is_rate_limited() {
    for config in on_both_wires(&Config::lan()) {
        let (mut fixture, _) = flooded(&config);
        let withheld = fixture.node.stats().datagrams_withheld;
        let announce = Message::Announce { nonce: 0, proof: 0 };
        assert_eq!(fixture.exchange(1, announce.clone()), []);
        assert_eq!(fixture.node.stats().datagrams_withheld, withheld + 1);
        advance(&mut fixture, millis(2_100));
        let responses = fixture.exchange(1, announce);
        assert!(matches!(responses[0].header.message, Message::Feed { .. }));
    }
}

/// Acks carry no updates once half a second's worth of `gossip_burst_bytes_per_second` is used up.
/// Rule: SCALE-9
#[test]
fn exhausted_burst_stops_piggybacking() {
    for config in on_both_wires(&Config::lan()) {
        let mut fixture = with_backlog(&with_burst(&config));
        let mut log = Vec::new();
        for n in (1..=OTHERS).chain(1..=OTHERS) {
            assert_eq!(fixture.deliver(n, Message::Ping { number: 1 }), Ok(()));
            flush(&mut fixture, &mut log);
        }
        assert_eq!(log.len(), 2 * usize::from(OTHERS));
        let with_updates = log.iter().take_while(|sent| !sent.is_bare());
        let bytes: u64 = with_updates.clone().map(|sent| sent.bytes).sum();
        let one_datagram = config.datagram_bytes_max as u64;
        assert!((BURST / 2..=BURST / 2 + one_datagram).contains(&bytes));
        assert!(log[with_updates.count()..].iter().all(Sent::is_bare));

        fixture.now = fixture.now + millis(100);
        assert!(
            !fixture.exchange(1, Message::Ping { number: 1 })[0]
                .members
                .is_empty()
        );
    }
}
