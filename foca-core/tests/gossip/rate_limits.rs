//! Gossip bursts and the outgoing rate limit, which must never delay probes.

use crate::support;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;

use foca_core::{Config, Instant, Message, State};
use support::fixture::Stage;
use support::wire::{Packet, packet};
use support::{Id, Policy, id, member, millis, on_both_wires, seconds, transmits};

const OTHERS: u16 = 20;
/// The members that the updates are about. They are down, so the cluster size is unaffected.
const NEWS: std::ops::Range<u16> = 1_000..3_000;
/// The value of `transmissions` in a cluster of 21 members.
const TRANSMISSIONS: usize = 6;
const BURST: u64 = 64 * 1_024;

struct Left {
    at: Instant,
    bytes: u64,
    packet: Packet<Id>,
}

impl Left {
    const fn is_gossip(&self) -> bool {
        matches!(self.packet.header.message, Message::Gossip)
    }

    fn is_bare(&self) -> bool {
        self.packet.members.is_empty() && self.packet.items.is_empty()
    }
}

fn limited(config: &Config, bytes_per_second: u32) -> Config {
    let ceiling = NonZeroU32::new(bytes_per_second);
    let config = config.with(|it| it.bytes_per_second_max = ceiling);
    config.expect("valid")
}

fn with_burst(config: &Config) -> Config {
    let burst = u32::try_from(BURST).ok().and_then(NonZeroU32::new);
    let config = config.with(|it| it.gossip_burst_bytes_per_second = burst);
    config.expect("valid")
}

fn without_burst(config: &Config) -> Config {
    let config = config.with(|it| it.gossip_burst_bytes_per_second = None);
    config.expect("valid")
}

/// Appends all queued datagrams to the log, acking each `Ping`.
fn leave(stage: &mut Stage, left: &mut Vec<Left>) {
    loop {
        let datagrams = transmits(&mut stage.node, stage.now);
        if datagrams.is_empty() {
            return;
        }
        for (_, datagram) in datagrams {
            let packet = Packet::read(stage.wire(), &datagram);
            stage.answer(&packet);
            let (at, bytes) = (stage.now, datagram.len() as u64);
            left.push(Left { at, bytes, packet });
        }
    }
}

fn pass(stage: &mut Stage, duration: Duration) -> Vec<Left> {
    let (end, mut left) = (stage.now + duration, Vec::new());
    leave(stage, &mut left);
    while stage.node.poll_timeout().is_some_and(|at| at <= end) {
        stage.serve();
        leave(stage, &mut left);
    }
    stage.now = end;
    left
}

fn news_at_once(config: &Config) -> Stage {
    let mut stage = Stage::new(config, OTHERS).acquainted();
    stage
        .node
        .merge(stage.now, NEWS.map(|n| member(n, 0, State::Down)));
    stage
}

fn rounds(left: &[Left]) -> Vec<Instant> {
    let gossip = left.iter().filter(|it| it.is_gossip());
    let rounds: BTreeSet<Instant> = gossip.map(|it| it.at).collect();
    rounds.into_iter().collect()
}

fn pauses(left: &[Left]) -> Vec<Duration> {
    let rounds = rounds(left);
    let pairs = rounds.windows(2);
    pairs.map(|it| it[1].duration_since(it[0])).collect()
}

/// Counts the transmissions of updates per member.
fn told(left: &[Left]) -> BTreeMap<Id, usize> {
    let mut times = BTreeMap::new();
    for member in left.iter().flat_map(|it| &it.packet.members) {
        *times.entry(member.id).or_default() += 1;
    }
    times
}

fn all_were_told(left: &[Left]) -> bool {
    let times = told(left);
    NEWS.map(id)
        .all(|id| times.get(&id) == Some(&TRANSMISSIONS))
}

/// Asserts that the bytes sent never exceed a rate of `per_second` plus a burst of `ahead`.
fn assert_within(left: &[Left], per_second: u64, ahead: u64) {
    let Some(first) = left.first() else { return };
    let mut sum = 0;
    for datagram in left {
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
        let mut slow = news_at_once(&without_burst(&config));
        let mut fast = news_at_once(&with_burst(&config));
        let began = fast.now;
        let (slow, mut left) = (pass(&mut slow, seconds(60)), pass(&mut fast, seconds(60)));
        assert!(all_were_told(&slow) && all_were_told(&left));
        assert!(pauses(&slow).iter().all(|pause| *pause == millis(200)));

        left.retain(Left::is_gossip);
        let one_round = 3 * config.datagram_bytes_max as u64;
        assert_within(&left, BURST, one_round);
        let bytes: u64 = left.iter().map(|it| it.bytes).sum();
        let end = |left: &[Left]| rounds(left).last().expect("a round").duration_since(began);
        assert!(end(&left) * 2 < end(&slow));
        let least = Duration::from_micros(bytes * 1_000_000 / BURST) + millis(600);
        assert!(end(&left) <= least, "the burst is made use of: {least:?}");

        // These updates fit one datagram, but are too many to be left to piggybacking.
        let few = (3_000..3_017).map(|n| member(n, 0, State::Down));
        fast.node.merge(fast.now, few);
        let after = pauses(&pass(&mut fast, seconds(5)));
        assert!(!after.is_empty() && after.iter().all(|pause| *pause >= millis(200)));
    }
}

/// Rule: SCALE-5
#[test]
fn broadcasts_cause_bursts_too() {
    for config in on_both_wires(&Config::lan()) {
        let [slow, fast] = [without_burst(&config), with_burst(&config)].map(|config| {
            let mut stage =
                Stage::with_broadcasts(&config, Policy::everything(), OTHERS).acquainted();
            // Use a peer's broadcasts, because local broadcasts are sent immediately.
            for n in 0..500_u16 {
                let item = [n.to_be_bytes(); 50].concat();
                let heard = packet(id(1), id(0), Message::Gossip).items(&[&item]);
                assert_eq!(stage.tell_packet(&heard), Ok(()));
            }
            let began = stage.now;
            let left = pass(&mut stage, seconds(120));
            let items = left.iter().flat_map(|it| &it.packet.items);
            assert_eq!(items.count(), 500 * TRANSMISSIONS);
            rounds(&left).last().map(|end| end.duration_since(began))
        });
        let (slow, fast) = (slow.expect("rounds"), fast.expect("rounds"));
        assert!(fast * 2 < slow, "{fast:?} {slow:?}");
    }
}

/// `bytes_per_second_max` is never exceeded, and it delays updates without dropping any.
/// Rule: SCALE-6
#[test]
fn byte_ceiling_holds_at_every_moment() {
    const CEILING: u32 = 8 * 1_024;
    for config in on_both_wires(&Config::lan()) {
        for config in [config.clone(), without_burst(&config)] {
            let mut stage = news_at_once(&limited(&config, CEILING));
            let before = stage.node.stats();
            let left = pass(&mut stage, seconds(60));
            let bare = left.iter().filter(|it| it.is_bare());
            let bare_bytes: u64 = bare.map(|it| it.bytes).sum();
            assert_within(&left, CEILING.into(), u64::from(CEILING) + bare_bytes);
            assert!(all_were_told(&left));
            let stats = stage.node.stats();
            assert!(stats.gossip_postponed > before.gossip_postponed);
            assert!(stats.news_withheld > before.news_withheld);
            assert_eq!(stats.probes_started - before.probes_started, 60);
            assert_eq!(stats.probes_failed, 0);
        }
    }
}

/// A rate limit of a little over two full datagrams per second.
const TIGHT: u32 = 2_800;

/// Creates a node whose peers have pinged it for ten seconds, faster than its rate limit allows it
/// to ack.
fn flooded(config: &Config) -> (Stage, Vec<Left>) {
    let config = limited(config, TIGHT).with(|it| it.replies_max = 60_000);
    let mut stage = Stage::new(&config.expect("valid"), OTHERS).acquainted();
    stage
        .node
        .merge(stage.now, NEWS.map(|n| member(n, 0, State::Down)));
    let mut left = Vec::new();
    for _ in 0..100 {
        for n in 1..=OTHERS {
            assert_eq!(stage.tell(n, Message::Ping { number: 1 }), Ok(()));
        }
        left.extend(pass(&mut stage, millis(100)));
    }
    (stage, left)
}

/// Pings and acks bypass the rate limit, but then carry no updates.
/// Rule: SCALE-7
#[test]
fn probes_ignore_the_byte_ceiling() {
    for config in on_both_wires(&Config::lan()) {
        let (stage, left) = flooded(&config);
        let count = |is: fn(&Message<Id>) -> bool| {
            let datagrams = left.iter().filter(|it| is(&it.packet.header.message));
            datagrams.count()
        };
        let pings = count(|it| matches!(it, Message::Ping { .. }));
        assert_eq!((pings, stage.node.stats().probes_failed), (10, 0));
        let acks = count(|it| matches!(it, Message::Ack { .. }));
        assert_eq!(acks, 100 * usize::from(OTHERS));
        let laden = left.iter().filter(|it| !it.is_bare());
        let laden_bytes: u64 = laden.map(|it| it.bytes).sum();
        assert!(
            laden_bytes <= TIGHT.into(),
            "what was saved up: {laden_bytes}"
        );
    }
}

/// Rule: SCALE-7
#[test]
fn suspect_is_told_despite_byte_ceiling() {
    for config in on_both_wires(&Config::lan()) {
        let (mut stage, _) = flooded(&config);
        let suspicion = [member(1, 0, State::Suspect)];
        stage.node.merge(stage.now, suspicion);
        let said = stage.ask(1, Message::Ping { number: 1 });
        assert_eq!(said.len(), 1);
        assert_eq!(said[0].members, suspicion);
        let said = stage.ask(2, Message::Ping { number: 1 });
        assert_eq!(said[0].members, []);
    }
}

/// A rate-limited node does not respond to `Announce`, and recovers two seconds after the flood
/// ends.
/// Rule: SCALE-8
#[test]
fn announce_waits_for_byte_ceiling() {
    for config in on_both_wires(&Config::lan()) {
        let (mut stage, _) = flooded(&config);
        let withheld = stage.node.stats().datagrams_withheld;
        let announce = Message::Announce { nonce: 0, proof: 0 };
        assert_eq!(stage.ask(1, announce.clone()), []);
        assert_eq!(stage.node.stats().datagrams_withheld, withheld + 1);
        pass(&mut stage, millis(2_100));
        let fed = stage.ask(1, announce);
        assert!(matches!(fed[0].header.message, Message::Feed { .. }));
    }
}

/// Acks carry no updates once half a second's worth of `gossip_burst_bytes_per_second` is used up.
/// Rule: SCALE-9
#[test]
fn burst_keeps_updates_off_answers() {
    for config in on_both_wires(&Config::lan()) {
        let mut stage = news_at_once(&with_burst(&config));
        let mut left = Vec::new();
        for n in (1..=OTHERS).chain(1..=OTHERS) {
            assert_eq!(stage.tell(n, Message::Ping { number: 1 }), Ok(()));
            leave(&mut stage, &mut left);
        }
        assert_eq!(left.len(), 2 * usize::from(OTHERS));
        let laden = left.iter().take_while(|it| !it.is_bare());
        let bytes: u64 = laden.clone().map(|it| it.bytes).sum();
        let one_datagram = config.datagram_bytes_max as u64;
        assert!((BURST / 2..=BURST / 2 + one_datagram).contains(&bytes));
        assert!(left[laden.count()..].iter().all(Left::is_bare));

        stage.now = stage.now + millis(100);
        assert!(
            !stage.ask(1, Message::Ping { number: 1 })[0]
                .members
                .is_empty()
        );
    }
}
