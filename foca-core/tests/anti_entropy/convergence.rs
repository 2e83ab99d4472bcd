//! Convergence time and bandwidth of anti-entropy in simulated clusters.

use crate::support;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;

use foca_core::{Config, Event, Instant, Member, Message, State, Wire};
use foca_sim_network::cluster::views_complete;
use foca_sim_network::{Link, Network};
use support::anti_entropy::{Entry, alive, record_bytes};
use support::random::SplitMix64;
use support::view::View;
use support::wire::{Packet, packet};
use support::{
    Cluster, Id, addr, at, events, form_cluster, id, id_gen, millis, node, salted, seconds,
};

use State::{Alive, Down, Left};

type Capture = Rc<RefCell<Vec<(Instant, Packet<Id>)>>>;

/// Starts capturing every datagram on the network.
fn start_capture(network: &mut Cluster) -> Capture {
    let log = Capture::default();
    let into = log.clone();
    network.tap(move |now, _, _, datagram| {
        into.borrow_mut()
            .push((now, Packet::read(Wire::Native, datagram)));
    });
    log
}

const fn is_anti_entropy(packet: &Packet<Id>) -> bool {
    matches!(
        packet.header.message,
        Message::Compare { .. } | Message::Differences { .. }
    )
}

/// Returns the total size of the captured anti-entropy datagrams.
fn anti_entropy_bytes(capture: &Capture) -> usize {
    let sent = capture.borrow();
    let packets = sent.iter().map(|(_, packet)| packet);
    let compared = packets.filter(|packet| is_anti_entropy(packet));
    compared
        .map(|packet| packet.bytes(Wire::Native).len())
        .sum()
}

/// Generates random records for addresses from 100 up. Few are active, because the test has to ack
/// their probes.
fn random_records(random: &mut SplitMix64, count: u64) -> Vec<Member<Id>> {
    let one = |n| {
        let states = if n % 50 == 0 {
            [Alive, Down, Left]
        } else {
            [Down, Down, Left]
        };
        Member {
            id: id_gen(100 + n as u16, random.below(3) as u16),
            incarnation: random.below(3) as u32,
            state: states[random.below(3)],
        }
    };
    let all: Vec<_> = (0..count).map(one).collect();
    all.into_iter().filter(|_| random.below(3) > 0).collect()
}

/// Returns the records that both nodes must converge on, according to PRE-1 and PRE-5.
fn union(sets: &[Vec<Member<Id>>; 2]) -> BTreeMap<SocketAddr, Member<Id>> {
    let mut union = BTreeMap::new();
    for member in sets.iter().flatten() {
        let rank = |member: &Member<Id>| (member.id.generation, member.incarnation, member.state);
        let known = union.entry(member.id.addr).or_insert(*member);
        if rank(known) < rank(member) {
            *known = *member;
        }
    }
    union
}

/// Runs the network until `until`, acking probes on behalf of live members that have no node.
fn run_acking(
    network: &mut Cluster,
    capture: &Capture,
    live_members: &BTreeMap<SocketAddr, Member<Id>>,
    until: Instant,
) {
    while network.now() < until {
        network.run_for(millis(20));
        for (_, ping) in capture.take() {
            let Message::Ping { number } = ping.header.message else {
                continue;
            };
            let src = ping.header.dst;
            let dst = ping.header.src;
            let member = live_members.get(&src.addr);
            if let Some(member) = member.filter(|member| member.state == Alive && member.id == src)
            {
                let ack = packet(src, dst, Message::Ack { number }).incarnation(member.incarnation);
                network.inject(&dst.addr, &ack.bytes(Wire::Native));
            }
        }
    }
}

/// Creates two nodes that hold different records and have finished gossiping them.
fn diverged_pair(sets: &[Vec<Member<Id>>; 2], seed: u64, link: &Link) -> (Cluster, Capture) {
    let mut network: Cluster = Network::new(salted(seed)).with_link(link.clone());
    let config = Config::local()
        .with(|settings| {
            settings.periodic_announce_to_down = None;
            // A long timeout, because a fifth of all datagrams may be lost and there is no relay.
            settings.suspicion = seconds(20).into();
        })
        .expect("valid config");
    for n in 0..2 {
        network.insert(
            addr(n),
            node(id(n), config.clone(), seed * 2 + u64::from(n)),
        );
    }
    let capture = start_capture(&mut network);
    let all = union(sets);
    let alone = [Member::alive(id(90)), Member::alive(id(91))];
    let mut scripted = all;
    scripted.extend(alone.map(|member| (member.id.addr, member)));
    network.partition(|from, to| *from < addr(2) && *to < addr(2));
    for (n, set) in sets.iter().enumerate() {
        let records = set.iter().copied();
        network.with(&addr(n as u16), |node, now| node.merge(now, records));
    }
    let start = network.now();
    run_acking(&mut network, &capture, &scripted, start + seconds(30));
    network.heal();
    for n in 0..2 {
        let other = Member::alive(id(1 - n));
        network.with(&addr(n), |node, now| node.restore(now, [other]));
    }
    (network, capture)
}

/// Indexes members by address and maps `Left` to `Down`, since digests do not distinguish the two.
fn normalize(members: impl Iterator<Item = Member<Id>>) -> BTreeMap<SocketAddr, Member<Id>> {
    let one = |member: Member<Id>| Member {
        state: if member.state == Left {
            Down
        } else {
            member.state
        },
        ..member
    };
    members
        .map(|member| (member.id.addr, one(member)))
        .collect()
}

/// Returns the records held by node `n`, excluding the two real nodes.
fn member_table(network: &Cluster, n: u16) -> BTreeMap<SocketAddr, Member<Id>> {
    let node = network.machine(&addr(n)).expect("node exists");
    let others = node
        .all_members()
        .filter(|member| member.id.addr >= addr(100));
    normalize(others.copied())
}

/// Two random member tables converge, even if the network drops, delays and duplicates datagrams.
/// Rule: REC-8
#[test]
fn random_views_converge() {
    let bad = Link {
        latency: millis(1)..=millis(60),
        loss_per_million: 200_000,
        duplicate_per_million: 200_000,
        ..Link::default()
    };
    for seed in 0..16 {
        let link = if seed % 2 == 0 {
            Link::default()
        } else {
            bad.clone()
        };
        let mut random = SplitMix64::new(seed);
        let count = [3, 40, 200, 600][seed as usize / 2 % 4];
        let sets = [
            random_records(&mut random, count),
            random_records(&mut random, count),
        ];
        let expected = normalize(union(&sets).into_values());
        let (mut network, capture) = diverged_pair(&sets, seed, &link);
        let deadline = network.now() + seconds(300);
        let mut equal = false;
        while !equal && network.now() < deadline {
            let soon = network.now() + millis(200);
            run_acking(&mut network, &capture, &expected, soon);
            equal = (0..2).all(|n| member_table(&network, n) == expected);
        }
        for n in 0..2 {
            let actual = member_table(&network, n);
            let wrong: Vec<_> = expected
                .iter()
                .filter(|(addr, member)| actual.get(addr) != Some(member))
                .map(|(addr, member)| (member, actual.get(addr)))
                .collect();
            assert_eq!(wrong, [], "seed {seed}, node {n}");
            assert_eq!(actual.len(), expected.len());
        }
        let views = [0, 1]
            .map(|n| View::from_node(network.machine(&addr(n)).expect("node exists")).total());
        assert_eq!(views[0], views[1], "seed {seed}");
    }
}

const JOINED: u16 = 2_000;

/// A joining node learns the whole cluster from one peer, and both stay within the rate limit.
/// Rule: REC-11
#[test]
fn joiner_learns_cluster_from_one_peer() {
    // The default rate limit, and a limit whose one-second burst is just enough.
    let tight = Config::lan().with(|settings| {
        settings.reconciliation_bytes_per_second = 28_000.try_into().expect("nonzero");
    });
    for config in [Config::lan(), tight.expect("valid config")] {
        let mut network: Cluster = Network::new(salted(1));
        let all = (2..2 + JOINED).map(|n| Member::alive(id(n)));
        let mut server = node(id(1), config.clone(), 1);
        server.restore(Instant::ZERO, all);
        network.insert(addr(1), server);
        let log = start_capture(&mut network);
        network.insert(addr(0), node(id(0), config.clone(), 2));
        let known = [Member::alive(id(1))];
        network.with(&addr(0), |node, now| node.restore(now, known));
        let rate = config.reconciliation_bytes_per_second.get() as usize;
        let records: usize = (1..2 + JOINED)
            .map(|n| record_bytes(&alive(id(n), 0)).len())
            .sum();
        // The first round starts within 1.5 times a fifth of the probe period, and takes about
        // twenty round trips of at most 4 ms.
        let deadline = at(0) + config.probe_period * 3 / 10 + millis(200);
        let complete = network.run_until_condition(deadline, |network| {
            let joiner = network.machine(&addr(0)).expect("node exists");
            joiner.members().len() == usize::from(JOINED) + 1
        });
        assert!(complete, "{rate} bytes per second, by {deadline}");
        let bytes = anti_entropy_bytes(&log);
        assert!(
            bytes <= records * 3 / 2,
            "sent {bytes} bytes for {records} bytes of records"
        );
        for n in 0..2 {
            let sent_by_node = |packet: &&(Instant, Packet<Id>)| {
                packet.1.header.src == id(n) && is_anti_entropy(&packet.1)
            };
            let mut sent = 0;
            for (now, packet) in log.borrow().iter().filter(sent_by_node) {
                sent += packet.bytes(Wire::Native).len();
                let allowed = rate + now.as_micros() as usize * rate / 1_000_000 + 1_232;
                assert!(sent <= allowed, "{sent} of {allowed} at {now}");
            }
        }
    }
}

/// Rule: REC-3
#[test]
fn equal_views_cost_two_small_datagrams() {
    let config = Config::lan();
    let mut network = form_cluster(5, &config, 1, id);
    network.run_for(seconds(300));
    let counted = |network: &Cluster| -> u64 {
        network
            .machines()
            .map(|(_, node)| node.stats().comparisons)
            .sum()
    };
    let found = |network: &Cluster| -> u64 {
        network
            .machines()
            .map(|(_, node)| node.stats().members_compared)
            .sum()
    };
    let before = counted(&network);
    let found_before = found(&network);
    let log = start_capture(&mut network);
    network.run_for(seconds(3_600));
    let comparisons = counted(&network) - before;
    let interval = network
        .machine(&addr(0))
        .and_then(|node| node.pace().reconciliation)
        .expect("anti-entropy is enabled")
        .as_secs();
    // Intervals have a uniform jitter of up to 50%.
    let expected = 5 * 3_600 / interval;
    let range = expected * 9 / 10..expected * 11 / 10;
    assert!(range.contains(&comparisons), "{comparisons} of {expected}");
    let sent = log.take();
    let mut packets = 0;
    for (_, packet) in sent.iter().filter(|entry| is_anti_entropy(&entry.1)) {
        packets += 1;
        // Header and envelope with identities of nine bytes: 11 + 1 + 9 + 1 + 9 + 4 + 4.
        let length = packet.bytes(Wire::Native).len();
        match packet.body().entries[..] {
            [Entry::All(_)] => assert_eq!(length, 37 + 10),
            [Entry::Equal] => assert_eq!(length, 37 + 4),
            ref other => panic!("{other:?}"),
        }
    }
    assert!((comparisons * 2 - 2..=comparisons * 2 + 2).contains(&packets));
    assert_eq!(found(&network), found_before);
}

/// Returns the maximum number of rounds per node and hour if none makes progress. After a short
/// ramp-up, each interval is at least half of eight times the base interval.
fn max_rounds_per_hour(network: &Cluster) -> u64 {
    let interval = network
        .machine(&addr(0))
        .and_then(|node| node.pace().reconciliation);
    3_600 / (interval.expect("anti-entropy is enabled").as_secs() * 4) + 1
}

fn stats_of(network: &Cluster, n: u16) -> foca_core::Stats {
    network.machine(&addr(n)).expect("node exists").stats()
}

/// Nodes that disagree on `reconciliation_key` back off, and their member lists stay complete.
/// Rule: REC-13
#[test]
fn mismatched_keys_back_off() {
    const MEMBERS: u16 = 12;
    let config = Config::lan();
    let mut network = form_cluster(MEMBERS, &config, 2, id);
    for n in 0..MEMBERS {
        let keyed = config
            .with(|settings| settings.reconciliation_key = n.into())
            .expect("valid config");
        network.with(&addr(n), |node, now| node.set_config(now, keyed));
    }
    network.run_for(seconds(600));
    for n in 0..MEMBERS {
        events(&mut network, n);
    }
    let before: u64 = (0..MEMBERS)
        .map(|n| stats_of(&network, n).comparisons)
        .sum();
    let log = start_capture(&mut network);
    network.run_for(seconds(3_600));
    let after: u64 = (0..MEMBERS)
        .map(|n| stats_of(&network, n).comparisons)
        .sum();
    let comparisons = after - before;
    assert!(
        comparisons <= u64::from(MEMBERS) * max_rounds_per_hour(&network),
        "{comparisons}"
    );
    assert!(comparisons > 0);
    // Both sides list all their members, in sixteen subranges.
    let all = usize::from(MEMBERS) * record_bytes(&alive(id(1), 0)).len();
    let max = comparisons as usize * (2 * all + 2 * 16 * 4 + 80 + 6 * 60);
    let bytes = anti_entropy_bytes(&log);
    assert!(bytes <= max, "{bytes} of {max} in an hour");
    assert!(views_complete(&network));
    for n in 0..MEMBERS {
        assert_eq!(events(&mut network, n), []);
    }
}

/// Rule: REC-14
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn full_node_backs_off() {
    const MEMBERS: u16 = 12;
    const FULL: u16 = MEMBERS - 1;
    let config = Config::lan();
    let mut network = support::start_cluster(MEMBERS, &config, 3, id);
    let small = config
        .with(|settings| settings.members_max = 4)
        .expect("valid config");
    network.with(&addr(FULL), |node, now| node.set_config(now, small));
    network.run_for(seconds(600));
    assert_eq!(
        network
            .machine(&addr(FULL))
            .map(|node| node.all_members().count()),
        Some(4)
    );
    let before = stats_of(&network, FULL);
    let log = start_capture(&mut network);
    network.run_for(seconds(3_600));
    let comparisons = stats_of(&network, FULL).comparisons - before.comparisons;
    assert!(
        (1..=max_rounds_per_hour(&network)).contains(&comparisons),
        "{comparisons}"
    );
    let involves_full_node = |packet: &&(Instant, Packet<Id>)| {
        is_anti_entropy(&packet.1)
            && (packet.1.header.src == id(FULL) || packet.1.header.dst == id(FULL))
    };
    let sent = log.take();
    for (_, packet) in sent.iter().filter(involves_full_node) {
        for entry in packet.body().entries {
            let short = matches!(entry, Entry::All(_) | Entry::Equal | Entry::Sums(..));
            assert!(short, "unexpected follow-up: {entry:?}");
        }
    }
}

/// A healed partition merges within ten seconds, and no live member is declared down or changes its
/// identity.
/// Rule: REC-8
#[test]
fn halves_merge_in_ten_seconds() {
    const MEMBERS: u16 = 24;
    for seed in 0..5 {
        let mut network = form_cluster(MEMBERS, &Config::lan(), seed, id);
        network.partition(|from, to| (*from < addr(MEMBERS / 2)) != (*to < addr(MEMBERS / 2)));
        network.run_for(seconds(120));
        for n in 0..MEMBERS {
            assert!(events(&mut network, n).len() >= usize::from(MEMBERS) / 2);
            let node = network.machine(&addr(n)).expect("node exists");
            assert_eq!(node.members().len(), usize::from(MEMBERS) / 2 - 1);
        }
        network.heal();
        let healed = network.now();
        // Announce explicitly, because the periodic announce to down members is not due yet.
        network.with(&addr(0), |node, now| node.announce(now, &addr(MEMBERS - 1)));
        let complete = network.run_until_condition(healed + seconds(10), views_complete);
        assert!(complete, "seed {seed}");
        network.run_for(seconds(60));
        assert!(
            views_complete(&network),
            "seed {seed}: views diverged again"
        );
        for n in 0..MEMBERS {
            let node = network.machine(&addr(n)).expect("node exists");
            assert_eq!(*node.identity(), id(n), "seed {seed}");
            let reported = events(&mut network, n);
            let down = reported
                .iter()
                .filter(|event| matches!(event, Event::MemberDown(_)));
            assert_eq!(down.count(), 0, "seed {seed}, node {n}: {reported:?}");
        }
    }
}

/// Anti-entropy does not keep a tombstone alive beyond `forget_after`.
/// Rule: REC-9
#[test]
fn tombstones_are_not_kept_alive() {
    let forget_after = seconds(60);
    let config = Config::local().with(|settings| {
        settings.forget_after = Some(forget_after);
        settings.periodic_announce_to_down = None;
    });
    for seed in 0..4 {
        let mut network = form_cluster(6, &config.clone().expect("valid config"), seed, id);
        network.set_link(Link {
            loss_per_million: 200_000,
            ..Link::default()
        });
        network.remove(&addr(5));
        let holds = |network: &Cluster, wanted: fn(State) -> bool| {
            (0..5)
                .filter(|n| support::state(network, *n, 5).is_some_and(wanted))
                .count()
        };
        let deadline = network.now() + seconds(60);
        let down = network.run_until_condition(deadline, |network| {
            holds(network, |state| state == Down) == 5
        });
        assert!(down, "seed {seed}");
        // A new member learns of the tombstone halfway through its lifetime.
        network.run_for(forget_after / 2);
        network.insert(
            addr(6),
            node(id(6), config.clone().expect("valid config"), 77),
        );
        support::announce(&mut network, 6, 0);
        network.run_for(forget_after / 2 + seconds(1));
        for _ in 0..50 {
            network.run_for(seconds(6));
            assert_eq!(
                holds(&network, |_| true),
                0,
                "seed {seed}, {}",
                network.now()
            );
            assert_eq!(support::state(&network, 6, 5), None);
        }
    }
}

/// Rule: REC-18
#[test]
fn first_round_with_the_seed_is_an_agreement_only_if_it_adds_no_active_member() {
    for (state, agreements) in [(Down, 1), (Alive, 0)] {
        let mut network = form_cluster(1, &Config::lan(), 1, id);
        let records = (100..400).map(|n| support::member(n, 0, state));
        network.with(&addr(0), |seed, now| seed.merge(now, records));
        network.insert(addr(1), node(id(1), Config::lan(), 1));
        support::announce(&mut network, 1, 0);
        network.run_for(millis(90));

        let newcomer = network.machine(&addr(1)).expect("a member");
        assert!((100..400).all(|n| newcomer.member(&addr(n)).is_some()));
        assert_eq!(newcomer.stats().comparisons_equal, agreements, "{state:?}");
    }
}
