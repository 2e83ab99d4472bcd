//! User events under load: senders that start in the same instant, and sustained rates.
//!
//! Every run checks that each member gets each event once, and how long the slowest takes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use foca_base::random::Random;
use foca_core::{Config, Instant};
use foca_core_support::salted;
use foca_meta::{EventError, FlushError, Meta, MetaSettings, MetaStats};
use foca_sim_network::{Link, Network};

use crate::support::{Host, Hosts, addr, datagram, insert_converged, join, millis, seconds, value};

const STEP: Duration = Duration::from_millis(10);

struct Cluster {
    network: Hosts,
    config: Config,
    payload_bytes: usize,
    /// When each event was accepted. Its payload starts with its index.
    accepted: Vec<Instant>,
    /// The longest time that an event took to reach a member.
    slowest: Duration,
    /// Requests for metadata that were abandoned while the cluster formed.
    dropped_at_start: u64,
    /// The events that each running member has received, and the first that it must receive.
    members: Vec<(SocketAddr, BTreeSet<usize>, usize)>,
}

impl Cluster {
    fn new(size: u16, config: Config, seed: u64) -> Self {
        let mut cluster = Self::empty(config, seed);
        let hosts = (0..size).map(|n| cluster.host(n, 1)).collect();
        insert_converged(&mut cluster.network, hosts);
        cluster.run_for(10 * cluster.config.probe_period);
        cluster.dropped_at_start = cluster.total(|stats| stats.pulls_dropped);
        cluster
    }

    fn empty(config: Config, seed: u64) -> Self {
        Self {
            network: Network::new(salted(seed)),
            config,
            payload_bytes: 16,
            accepted: Vec::new(),
            slowest: Duration::ZERO,
            dropped_at_start: 0,
            members: Vec::new(),
        }
    }

    fn host(&mut self, n: u16, generation: u64) -> Host {
        self.stop(n);
        self.members
            .push((addr(n), BTreeSet::new(), self.accepted.len()));
        let (settings, now) = (Some(MetaSettings::default()), self.network.now());
        let mut host = Host::with(n, generation, &self.config, settings, now);
        host.set(now, &value(n, 0));
        host
    }

    /// Starts or restarts a member, which joins through member 0.
    fn start(&mut self, n: u16, generation: u64) {
        let host = self.host(n, generation);
        join(&mut self.network, host, 0);
    }

    fn stop(&mut self, n: u16) {
        self.network.remove(&addr(n));
        self.members.retain(|(member, ..)| *member != addr(n));
    }

    fn with<R>(&mut self, n: u16, command: impl FnOnce(&mut Host, Instant) -> R) -> R {
        let output = self.network.with(&addr(n), |host, now| {
            let output = command(host, now);
            host.drain(now);
            output
        });
        output.expect("a member")
    }

    fn send(&mut self, n: u16) -> Result<(), EventError> {
        let mut bytes = self.accepted.len().to_le_bytes().to_vec();
        bytes.resize(self.payload_bytes, 0);
        self.with(n, |host, now| {
            let meta = host.meta.as_mut().expect("has metadata");
            meta.send_event(now, &bytes, &host.foca)
        })?;
        self.accepted.push(self.network.now());
        Ok(())
    }

    /// Makes each sender send `count` events in this instant, all of which must be accepted.
    fn burst(&mut self, senders: Range<u16>, count: usize) {
        for n in senders {
            for _ in 0..count {
                assert_eq!(self.send(n), Ok(()), "member {n}");
            }
        }
    }

    /// Makes the senders send all that they may. Returns how many events of each were accepted.
    fn flood(&mut self, senders: u16, duration: Duration) -> Vec<u64> {
        let mut counts = vec![0; senders.into()];
        for _ in 0..duration.as_millis() / STEP.as_millis() {
            for (n, count) in (0..).zip(&mut counts) {
                while self.send(n).is_ok() {
                    *count += 1;
                }
            }
            self.run_for(STEP);
        }
        counts
    }

    /// Flushes the members' events within two seconds, and stops them.
    fn leave(&mut self, leavers: Range<u16>) -> Vec<Result<(), FlushError>> {
        for n in leavers.clone() {
            self.with(n, |host, now| {
                let meta = host.meta.as_mut().expect("has metadata");
                meta.start_flush(now, now + seconds(2), &mut host.foca);
            });
        }
        let is_flushing = |host: &Host| host.meta.as_ref().is_some_and(Meta::is_flushing);
        while self.network.machines().any(|(_, host)| is_flushing(host)) {
            self.run_for(STEP);
        }
        let results = leavers.clone().map(|n| {
            self.with(n, |host, now| {
                let meta = host.meta.as_mut().expect("has metadata");
                let result = meta.finish_flush(&host.foca);
                host.foca.leave(now);
                result
            })
        });
        let results = results.collect();
        self.run_for(STEP);
        leavers.for_each(|n| self.stop(n));
        results
    }

    fn run_for(&mut self, duration: Duration) {
        for _ in 0..duration.as_millis() / STEP.as_millis() {
            self.network.run_for(STEP);
            let now = self.network.now();
            for (member, received, _) in &mut self.members {
                let host = self.network.machine(member).expect("a member");
                for event in &host.received[received.len()..] {
                    let index = event.bytes.first_chunk().expect("an index");
                    let index = usize::from_le_bytes(*index);
                    assert!(received.insert(index), "{member} got {index} twice");
                    self.slowest = self.slowest.max(now.duration_since(self.accepted[index]));
                }
            }
        }
    }

    /// Returns the number of accepted events that each member lacks.
    fn missing(&self) -> Vec<usize> {
        let members = self.members.iter();
        let missing = members.map(|(_, received, first)| {
            self.accepted.len() - first - received.range(first..).count()
        });
        missing.collect()
    }

    fn stats(&self) -> impl Iterator<Item = MetaStats> {
        let metas = self.network.machines().flat_map(|(_, host)| &host.meta);
        metas.map(Meta::stats)
    }

    /// Checks that every event reaches every member within `limit`, and that none counts as lost.
    fn assert_delivered_within(&mut self, limit: Duration) {
        let deadline = self.network.now() + limit;
        while self.missing().iter().any(|missing| *missing > 0) {
            assert!(self.network.now() < deadline, "{:?}", self.missing());
            self.run_for(10 * STEP);
        }
        assert!(self.slowest <= limit, "{:?}", self.slowest);
        // Peers offer each other old events until all have evicted them.
        self.run_for(seconds(10));
        assert_eq!(self.total(|stats| stats.events_missed), 0);
    }

    fn total(&self, counter: fn(MetaStats) -> u64) -> u64 {
        self.stats().map(counter).sum()
    }

    /// Checks that no other counter of losses has grown, nor any for which the runtime warns.
    fn assert_no_limit_reached(&self) {
        assert_eq!(self.total(|stats| stats.events_rejected), 0);
        assert_eq!(self.total(|stats| stats.answers_limited), 0);
        assert_eq!(
            self.total(|stats| stats.pulls_dropped),
            self.dropped_at_start
        );
    }
}

/// Rule: EVENT-6
#[test]
fn simultaneous_bursts_reach_every_member() {
    let mut cluster = Cluster::new(20, Config::lan(), 1);
    cluster.burst(0..20, 60);
    cluster.assert_delivered_within(seconds(20));
    cluster.assert_no_limit_reached();
}

/// Rule: EVENT-6
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn bursts_of_a_hundred_senders_reach_every_member() {
    let mut cluster = Cluster::new(100, Config::lan(), 1);
    cluster.burst(0..100, 64);
    cluster.assert_delivered_within(seconds(120));
    cluster.assert_no_limit_reached();
}

/// The senders notice each other only after they have taken too large a share.
/// Rule: EVENT-2
#[test]
fn simultaneous_bursts_reach_every_member_of_a_slow_network() {
    let mut cluster = Cluster::new(20, Config::lan(), 1);
    cluster.network.set_link(Link {
        latency: millis(180)..=millis(200),
        ..Link::default()
    });
    cluster.burst(0..20, 64);
    cluster.assert_delivered_within(seconds(20));
}

/// Gossip rounds alone would let these exceed the rate limit on responses.
/// Rule: EVENT-6
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn large_events_are_paced_by_their_size() {
    let mut cluster = Cluster::new(20, Config::fast(), 1);
    cluster.payload_bytes = 1_000;
    cluster.burst(0..20, 60);
    cluster.assert_delivered_within(seconds(20));
    // A member can reach the limit for a moment, which delays a few of the 22,800 responses.
    assert!(cluster.total(|stats| stats.answers_limited) < 2_000);
}

/// Rule: EVENT-6
#[test]
fn few_senders_of_large_events_share_the_rate_limit() {
    let mut cluster = Cluster::new(10, Config::fast(), 1);
    cluster.payload_bytes = 1_000;
    cluster.flood(3, seconds(5));
    cluster.assert_delivered_within(seconds(5));
    let responses = 9 * cluster.accepted.len() as u64;
    let limited = cluster.total(|stats| stats.answers_limited);
    assert!(limited < responses / 4, "{limited} of {responses}");
}

/// Rule: EVENT-6
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn earlier_senders_do_not_slow_down_a_burst() {
    let mut times = [1, 2, 3, 4, 5].map(|seed| {
        let mut cluster = Cluster::new(40, Config::lan(), seed);
        cluster.burst(0..40, 8);
        cluster.assert_delivered_within(seconds(10));
        cluster.slowest = Duration::ZERO;
        cluster.burst(0..1, 64);
        cluster.assert_delivered_within(seconds(1));
        cluster.slowest
    });

    // The burst waits 400 ms, and a member that the first round misses up to 300 ms more. With the
    // network's delay, a rare run takes longer, also without earlier senders.
    times.sort_unstable();
    assert!(times[2] <= millis(700), "{times:?}");
}

/// Three peers request each event from its sender, and twice, because their requests time out.
/// Rule: EVENT-6
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn sender_slows_down_to_what_it_can_serve() {
    let mut cluster = Cluster::new(10, Config::lan(), 1);
    cluster.payload_bytes = 1_000;
    cluster.network.set_link(Link {
        latency: millis(70)..=millis(80),
        ..Link::default()
    });
    cluster.flood(1, seconds(30));
    cluster.assert_delivered_within(seconds(10));
}

/// Rule: EVENT-4
#[test]
fn bursts_before_joining_reach_every_member() {
    let mut cluster = Cluster::empty(Config::lan(), 1);
    (0..10).for_each(|n| cluster.start(n, 1));
    cluster.burst(0..10, 150);
    cluster.assert_delivered_within(seconds(30));
}

/// Rule: EVENT-6
#[test]
fn one_sender_waits_for_less_than_a_second() {
    for (count, limit) in [(1, millis(50)), (64, seconds(1))] {
        for size in [3, 50] {
            let mut cluster = Cluster::new(size, Config::lan(), 1);
            cluster.burst(0..1, count);
            cluster.assert_delivered_within(limit);
            cluster.assert_no_limit_reached();
        }
    }
}

/// Rule: EVENT-2
#[test]
fn steady_events_are_neither_rejected_nor_counted_as_missed() {
    for (size, senders, interval) in [(3, 1, 20), (3, 1, 10), (10, 5, 50)] {
        let mut cluster = Cluster::new(size, Config::lan(), 1);
        for _ in 0..20_000 / interval {
            cluster.burst(0..senders, 1);
            cluster.run_for(millis(interval));
        }
        cluster.assert_delivered_within(seconds(2));
        cluster.assert_no_limit_reached();
    }
}

/// Rule: EVENT-2
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn members_that_start_during_a_flood_get_the_later_events() {
    let mut cluster = Cluster::new(5, Config::lan(), 1);
    for round in 1..=6 {
        cluster.flood(3, seconds(4));
        cluster.start(4 + round % 2, 1 + u64::from(round));
    }
    cluster.assert_delivered_within(seconds(10));
}

/// Rule: EVENT-2, EVENT-9
#[test]
fn partition_loses_only_the_events_that_their_sender_has_evicted() {
    let mut cluster = Cluster::new(2, Config::lan(), 1);
    cluster.network.partition(|_, _| true);
    cluster.run_for(seconds(20));
    cluster.burst(0..1, 600);
    cluster.burst(1..2, 3);
    cluster.run_for(seconds(10));
    cluster.network.heal();
    cluster.run_for(seconds(60));
    // Member 1 never hears of the events that member 0 has evicted.
    assert_eq!(cluster.missing(), [0, 600 - 512]);
}

/// Returns a cluster that has evicted, and forgotten, some of its events.
fn old_cluster(size: u16, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(size, Config::lan(), seed);
    while cluster.accepted.len() < 1_200 {
        cluster.flood(3, seconds(1));
    }
    cluster.assert_delivered_within(seconds(20));
    cluster
}

/// Returns whether every member has just found that a peer holds the same items.
fn are_in_sync(cluster: &mut Cluster) -> bool {
    let before = cluster.total(|stats| stats.datagrams_sent - stats.comparisons);
    cluster.run_for(seconds(60));
    // Equal root digests get no response.
    cluster.total(|stats| stats.datagrams_sent - stats.comparisons) == before
}

/// Restarts members 0 and 1, which send events before they meet the others.
fn restart_apart(size: u16, clock: u32, events: usize, apart: Duration, seed: u64) {
    let mut cluster = old_cluster(size, seed);
    for step in 1..=clock >> 20 {
        for n in 0..size {
            let advance = datagram(&mut cluster.network, (n + 1) % size, n, |writer| {
                writer.u8(0)?;
                writer.varint(step << 20)
            });
            cluster.network.inject(&addr(n), &advance);
        }
    }
    while cluster.accepted.len() < 1_800 {
        cluster.flood(3, seconds(1));
    }
    cluster.assert_delivered_within(seconds(20));
    (0..2).for_each(|n| cluster.stop(n));
    cluster.run_for(seconds(20));
    let is_new = |member: &SocketAddr| [addr(0), addr(1)].contains(member);
    cluster
        .network
        .partition(move |from, to| is_new(from) != is_new(to));
    (0..2).for_each(|n| cluster.start(n, 2));
    cluster.run_for(seconds(1));
    for _ in 0..events.div_ceil(50) {
        cluster.burst(0..2, events.min(50));
        cluster.run_for(seconds(2));
    }
    cluster.run_for(apart);
    cluster.network.heal();
    cluster.run_for(seconds(120));
    let case = format!("{size} members, clock {clock}, {events} events, {apart:?}, seed {seed}");
    assert_eq!(cluster.missing(), vec![0; size.into()], "{case}");
    assert!(are_in_sync(&mut cluster), "{case}");
}

/// Rule: EVENT-9
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn events_of_members_that_restarted_apart_reach_an_old_cluster() {
    for (seed, clock) in [(1, 0), (2, 5 << 20)] {
        for (events, apart) in [(1, 0), (1, 30), (200, 30)] {
            restart_apart(3, clock, events, seconds(apart), seed);
        }
    }
}

/// Rule: EVENT-9
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn history_costs_no_event_at_any_size_or_clock() {
    let mut random = Random::new(salted(1));
    for seed in 0..15 {
        let size = [3, 5, 20][seed as usize % 3];
        let clock = [0, 5 << 20, 1 << 28, 1 << 30, 3 << 30][seed as usize % 5];
        let events = [1, 7, 50, 250][seed as usize % 4];
        restart_apart(size, clock, events, random.within(seconds(20)), seed);
    }
    restart_apart(100, 5 << 20, 7, seconds(10), 0);
}

/// One side sends 600 events, and the other a single one with a lower time than all of them. Fewer
/// than 512 follow it, counting from five seconds before it.
/// Rule: EVENT-2, EVENT-9
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn event_of_the_quiet_side_of_a_partition_reaches_the_busy_side() {
    for seed in 0..8 {
        let preceding = [210, 590][seed as usize % 2];
        let mut cluster = old_cluster(4, seed);
        let is_quiet = |member: &SocketAddr| [addr(2), addr(3)].contains(member);
        cluster
            .network
            .partition(move |from, to| is_quiet(from) != is_quiet(to));
        cluster.run_for(seconds(20));
        let index = cluster.accepted.len() + preceding;
        for number in 0..=600 {
            cluster.burst(if number == preceding { 3..4 } else { 0..1 }, 1);
            cluster.run_for(millis(50));
        }
        cluster.run_for(seconds(10));
        cluster.network.set_link(Link {
            loss_per_million: [0, 250_000][seed as usize / 4],
            ..Link::default()
        });
        cluster.network.heal();
        cluster.run_for(seconds(120));
        for (member, received, _) in &cluster.members {
            assert!(received.contains(&index), "seed {seed}: {member}");
        }
    }
}

/// Rule: EVENT-8, EVENT-9
#[test]
fn leave_just_after_meeting_an_old_cluster_reports_undelivered_events() {
    let mut cluster = old_cluster(4, 1);
    let is_new = |member: &SocketAddr| [addr(0), addr(1)].contains(member);
    cluster
        .network
        .partition(move |from, to| is_new(from) != is_new(to));
    (0..2).for_each(|n| cluster.start(n, 2));
    cluster.payload_bytes = 200;
    cluster.burst(0..1, 5);
    cluster.run_for(seconds(20));
    // The sender gets the history from member 2, while member 3 cannot receive its events.
    cluster.with(3, |host, _| host.path_bytes_max = 100);
    cluster.network.heal();
    cluster.with(0, |host, now| {
        host.foca.announce(now, &addr(2)).expect("a seed")
    });
    while cluster
        .stats()
        .next()
        .is_some_and(|stats| stats.events_learnt < 517)
    {
        cluster.run_for(STEP);
    }
    cluster.run_for(seconds(1));
    let results = cluster.leave(0..1);
    assert_eq!(results[0].map_err(|error| error.events), Err(5));
}

/// The relay understates the age of the event by the length of its pause.
/// Rule: EVENT-9
#[test]
fn relay_that_was_paused_with_an_event_in_its_socket_causes_no_duplicate() {
    let mut cluster = old_cluster(4, 1);
    // Pause member 3 as soon as it has requested the event.
    cluster.burst(0..1, 1);
    let has_sent = |cluster: &Cluster| cluster.stats().last().map(|stats| stats.datagrams_sent);
    let before = has_sent(&cluster);
    while has_sent(&cluster) == before {
        cluster.network.run_for(Duration::from_micros(20));
    }
    assert_eq!(
        cluster.with(3, |host, _| host.received.len()),
        cluster.accepted.len() - 1
    );
    cluster.network.pause(&addr(3));
    cluster.run_for(seconds(1));
    let paused_at = cluster.accepted.len();
    while cluster.accepted.len() < paused_at + 1_200 {
        cluster.flood(3, seconds(1));
    }
    // Long enough for the others to forget the names of its events.
    cluster.run_for(seconds(90));
    cluster.network.resume(&addr(3));
    // This fails on any duplicate.
    cluster.run_for(seconds(60));
    assert!(cluster.members[3].1.contains(&(paused_at - 1)));
    assert!(are_in_sync(&mut cluster));
}

/// Member 0 sends some of the old events, and so does the frozen member itself.
/// Rule: EVENT-9
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn restarted_member_does_not_get_the_old_events_of_a_frozen_one() {
    for generation in [1, 2] {
        let mut cluster = old_cluster(5, generation);
        cluster.network.pause(&addr(2));
        let paused_at = cluster.network.now();
        cluster.members.retain(|(member, ..)| *member != addr(2));
        cluster.flood(2, seconds(7));
        cluster.run_for(seconds(10));
        cluster.start(5, generation);
        cluster.run_for(seconds(10));
        cluster.burst(0..1, 20);
        cluster.run_for(seconds(60));
        let lag = cluster.network.now().duration_since(paused_at);
        let network = &mut cluster.network;
        network.with(&addr(2), |host, _| host.clock_lag = lag);
        network.resume(&addr(2));
        cluster.run_for(seconds(60));
        assert_eq!(cluster.with(2, |host, _| host.foca.members().len()), 5);
        assert_eq!(cluster.with(5, |host, _| host.received.len()), 20);
    }
}

/// The frozen member takes its old events for those of a separate history, which peers lack.
/// Rule: EVENT-8
#[test]
fn false_alarm_of_a_flush_ends_30_seconds_after_a_freeze() {
    for (awake, is_complete) in [(15, false), (35, true)] {
        let mut cluster = old_cluster(3, 1);
        cluster.burst(2..3, 1);
        cluster.run_for(seconds(1));
        cluster.network.pause(&addr(2));
        let paused_at = cluster.network.now();
        cluster.members.retain(|(member, ..)| *member != addr(2));
        cluster.flood(2, seconds(7));
        cluster.run_for(seconds(60));
        let lag = cluster.network.now().duration_since(paused_at);
        let network = &mut cluster.network;
        network.with(&addr(2), |host, _| host.clock_lag = lag);
        network.resume(&addr(2));
        cluster.run_for(seconds(awake));
        cluster.network.with(&addr(2), |host, _| {
            let now = paused_at + seconds(awake);
            let meta = host.meta.as_mut().expect("has metadata");
            meta.start_flush(now, now + seconds(2), &mut host.foca);
        });
        cluster.run_for(seconds(3));
        let result = cluster.with(2, |host, _| {
            Some(host.meta.as_mut()?.finish_flush(&host.foca))
        });
        assert_eq!(
            result.expect("has metadata").is_ok(),
            is_complete,
            "{awake}"
        );
    }
}

/// Member 3 knows events from before its start, whose times exceed that of the new event.
/// Rule: EVENT-9
#[test]
fn late_event_needs_a_sender_that_started_after_its_receiver() {
    for (generation, missing) in [(3, 0), (2, 1)] {
        let mut cluster = old_cluster(4, 1);
        cluster.start(3, 2);
        cluster.run_for(seconds(10));
        cluster.burst(0..1, 20);
        cluster.run_for(seconds(10));
        let is_apart = |member: &SocketAddr| [addr(4), addr(5)].contains(member);
        let network = &mut cluster.network;
        network.partition(move |from, to| is_apart(from) != is_apart(to));
        for n in [4, 5] {
            let host = cluster.host(n, generation);
            join(&mut cluster.network, host, 4);
        }
        cluster.run_for(seconds(2));
        cluster.burst(4..5, 1);
        cluster.run_for(seconds(2));
        cluster.network.heal();
        let announced = cluster.with(4, |host, now| host.foca.announce(now, &addr(0)));
        assert_eq!(announced, Ok(()));
        cluster.run_for(seconds(120));
        assert_eq!(cluster.missing(), [0, 0, 0, missing, 0, 0]);
    }
}

/// Rule: EVENT-9
#[test]
fn old_events_of_a_resumed_member_do_not_delay_new_ones() {
    let mut cluster = old_cluster(5, 1);
    cluster.network.pause(&addr(4));
    while cluster.accepted.len() < 2_500 {
        cluster.flood(3, seconds(1));
    }
    // Long enough for the others to forget the names of its events.
    cluster.run_for(seconds(90));
    cluster.network.resume(&addr(4));
    cluster.members.pop();
    cluster.slowest = Duration::ZERO;
    for _ in 0..300 {
        cluster.burst(0..1, 1);
        cluster.run_for(millis(100));
    }
    cluster.assert_delivered_within(seconds(1));
}

/// Rule: EVENT-6
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn late_sender_gets_an_equal_share() {
    let mut cluster = Cluster::new(20, Config::lan(), 1);
    for senders in 1..=4 {
        cluster.flood(senders, seconds(3));
    }
    let counts = cluster.flood(4, seconds(10));
    assert!(counts.iter().all(|count| *count >= 300), "{counts:?}");
    cluster.assert_delivered_within(seconds(5));
}

/// Rule: EVENT-7
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn leave_flushes_the_events_that_wait() {
    for delay in [0, 1_000] {
        let mut cluster = Cluster::new(20, Config::lan(), 1);
        cluster.burst(0..20, 60);
        cluster.run_for(millis(delay));
        assert_eq!(cluster.leave(0..15), [Ok(()); 15]);
        cluster.assert_delivered_within(seconds(20));
    }
}

/// Rule: EVENT-7
#[test]
fn leave_flushes_the_events_that_wait_for_a_clock() {
    let mut cluster = Cluster::new(20, Config::lan(), 1);
    cluster.start(20, 1);
    cluster.with(20, |host, _| {
        host.meta.as_mut().expect("has metadata").expect_peers();
    });
    cluster.burst(20..21, 500);
    assert_eq!(cluster.leave(20..21), [Ok(())]);
    cluster.assert_delivered_within(seconds(20));
}

/// Rule: EVENT-8
#[test]
fn leave_does_not_wait_for_events_that_peers_have_evicted() {
    let mut cluster = Cluster::new(4, Config::lan(), 1);
    cluster.flood(4, seconds(6));
    cluster.run_for(seconds(1));
    // This member now keeps only 512 events, as earlier versions do.
    cluster.with(3, |host, _| {
        let meta = host.meta.as_mut().expect("has metadata");
        meta.handle_suspension(seconds(60));
    });
    cluster.run_for(millis(200));
    let start = cluster.network.now();
    assert_eq!(cluster.leave(0..1), [Ok(())]);
    assert!(cluster.network.now() < start + millis(200));
    cluster.assert_delivered_within(seconds(10));
}

/// Rule: EVENT-7
#[test]
fn leave_reports_the_events_that_it_could_not_send() {
    let mut cluster = Cluster::new(20, Config::lan(), 1);
    cluster.network.partition(|from, _| *from == addr(0));
    cluster.burst(0..1, 60);
    let error = cluster.leave(0..1)[0].expect_err("no peer got them");
    assert_eq!((error.events, error.peers), (60, 19));
}

/// `FOCA_SEEDS=100` runs more clusters.
/// Rule: EVENT-6
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn bursts_reach_every_member_during_random_faults() {
    for seed in 0..u64::from(foca_core_support::seed_count(4)) {
        let mut random = Random::new(salted(seed));
        let mut pick = |count| random.below(count) as usize;
        let size = [4, 10, 25, 50][pick(4)];
        let senders = (size - 1) / [1, 1, 3][pick(3)];
        let (config, latency_max) = match pick(4) {
            0 => (Config::fast(), millis(15)),
            1 => (Config::wan(), millis(200)),
            _ => (Config::lan(), millis(100)),
        };
        let latency = [millis(1), latency_max][pick(2)];
        let link = Link {
            latency: latency / 2..=latency,
            loss_per_million: [0, 20_000, 50_000][pick(3)],
            duplicate_per_million: 20_000,
            ..Link::default()
        };
        let mut cluster = Cluster::new(size, config, seed);
        cluster.payload_bytes = [16, 200, 1_000][pick(3)];
        println!("seed {seed}: {senders} of {size} send, {link:?}");
        cluster.network.set_link(link);
        cluster.burst(0..senders, 64);
        for generation in 2..5 {
            cluster.run_for(millis(10 + pick(2_000) as u64));
            if pick(2) == 0 {
                cluster.start(size - 1, generation);
            } else {
                let paused = addr(pick(size.into()) as u16);
                cluster.network.pause(&paused);
                cluster.run_for(seconds(1));
                cluster.network.resume(&paused);
            }
            // A new event has to reach a member that has just started.
            let _ = cluster.send(pick(senders.into()) as u16);
        }
        cluster.assert_delivered_within(seconds(120));
    }
}
