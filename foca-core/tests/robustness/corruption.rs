//! Corrupted and random datagrams injected into a running `Wire::Native` cluster.

use crate::support;

use std::cell::RefCell;
use std::rc::Rc;

use foca_core::{Config, MAGIC, Reject, State, Status, VERSION};
use foca_sim_network::Link;
use foca_sim_network::cluster::views_complete;
use support::counting::measure;
use support::random::SplitMix64;
use support::{Cluster, addr, events, form_cluster, id, millis, node, seconds};

const MEMBERS: u16 = 5;
const CORRUPTED: usize = 20_000;
const RANDOM: usize = 200_000;
/// The node that receives the injected datagrams.
const VICTIM: u16 = 2;
const PREFIX_BYTES: usize = 7;
const SUFFIX_BYTES: usize = 4;
/// The envelope version of encrypted datagrams.
const SEALED_VERSION: u8 = 2;

/// Captures the traffic of five nodes on a lossy network, rich in suspicions, failures and
/// refutations.
fn genuine(config: &Config) -> Vec<Vec<u8>> {
    let captured = Rc::new(RefCell::new(Vec::new()));
    let log = captured.clone();
    let mut network = form_cluster(MEMBERS, config, 1, id);
    network.set_link(Link {
        loss_per_million: 300_000,
        ..Link::default()
    });
    network.tap(move |_, _, _, datagram| log.borrow_mut().push(datagram.to_vec()));
    let mut generations = 1;
    while captured.borrow().len() < CORRUPTED {
        network.run_for(seconds(60));
        network.remove(&addr(4));
        network.run_for(seconds(60));
        generations += 1;
        let later = support::id_gen(4, generations);
        network.insert(addr(4), node(later, config.clone(), generations.into()));
        support::announce(&mut network, 4, generations % 4);
    }
    drop(network);
    let mut captured = Rc::into_inner(captured)
        .expect("tap was dropped")
        .into_inner();
    captured.truncate(CORRUPTED);
    let kind = |datagram: &&Vec<u8>| matches!(datagram[PREFIX_BYTES], 12 | 13);
    assert!(
        captured.iter().filter(kind).count() > CORRUPTED / 20,
        "too little anti-entropy traffic"
    );
    captured
}

/// Returns a copy of `datagram` with one to four bytes changed.
fn corrupt(random: &mut SplitMix64, datagram: &[u8]) -> Vec<u8> {
    let mut corrupted = datagram.to_vec();
    while corrupted == datagram {
        for _ in 0..=random.below(4) {
            let at = random.below(corrupted.len());
            corrupted[at] = random.next_u64() as u8;
        }
    }
    corrupted
}

/// Returns random bytes of random length, sometimes with a valid envelope prefix.
fn noise(random: &mut SplitMix64) -> Vec<u8> {
    let mut bytes = vec![0; random.below(1_400)];
    bytes.fill_with(|| random.next_u64() as u8);
    let prefix = [MAGIC[0], MAGIC[1], VERSION, 0, 0, 0, 0];
    let prefix_len = [0, 0, 2, 3, 7][random.below(5)].min(bytes.len());
    bytes[..prefix_len].copy_from_slice(&prefix[..prefix_len]);
    bytes
}

/// Returns the rejection that `docs/PROTOCOL.md` specifies for `bytes`, assuming a bad checksum.
fn expected_reject(bytes: &[u8], datagram_bytes_max: usize) -> Reject {
    if bytes.len() > datagram_bytes_max {
        Reject::TooLong
    } else if bytes.len() < MAGIC.len() {
        Reject::TooShort
    } else if !bytes.starts_with(&MAGIC) {
        Reject::WrongWire
    } else if bytes.len() < PREFIX_BYTES + SUFFIX_BYTES {
        Reject::TooShort
    } else if bytes[2] == SEALED_VERSION {
        Reject::Sealed
    } else if bytes[2] != VERSION {
        Reject::UnknownVersion
    } else if bytes[3..7] != [0; 4] {
        Reject::ForeignCluster
    } else {
        Reject::BadChecksum
    }
}

fn stats_sum(network: &Cluster, counter: impl Fn(&foca_core::Stats) -> u64) -> u64 {
    network
        .machines()
        .map(|(_, node)| counter(&node.stats()))
        .sum()
}

/// Corrupted datagrams are counted by reason, and affect neither valid traffic nor memory usage.
/// Rule: BOUND-2
#[test]
fn corrupted_datagrams_change_nothing() {
    let config = Config::lan();
    let genuine = genuine(&config);
    let mut random = SplitMix64::new(0xDA_4A_6E);
    let mut network = form_cluster(MEMBERS, &config, 2, id);
    let mut expected = [0_u64; Reject::all().len()];
    let sent_before = network.stats().datagrams_sent;
    let probes_before = stats_sum(&network, |stats| stats.probes_started);

    let mut inject = |network: &mut Cluster, range: std::ops::Range<usize>| {
        for round in range {
            for _ in 0..RANDOM / CORRUPTED {
                let bytes = noise(&mut random);
                expected[expected_reject(&bytes, config.datagram_bytes_max) as usize] += 1;
                network.inject(&addr(VICTIM), &bytes);
            }
            let bytes = corrupt(&mut random, &genuine[round]);
            expected[expected_reject(&bytes, config.datagram_bytes_max) as usize] += 1;
            network.inject(&addr(VICTIM), &bytes);
            network.run_for(millis(15));
        }
    };
    inject(&mut network, 0..CORRUPTED / 2);
    let ((), heap) = measure(|| inject(&mut network, CORRUPTED / 2..CORRUPTED));
    assert!(heap.kept_bytes.abs() < 4_096, "memory grew: {heap:?}");

    // Only the victim counts rejections, each under the expected reason.
    for (at, node) in network.machines() {
        let rejects = node.stats().datagrams_rejected;
        for reject in Reject::all().iter().copied() {
            let count = if *at == addr(VICTIM) {
                expected[reject as usize]
            } else {
                0
            };
            assert_eq!(rejects.of(reject), count, "{at}: {reject}");
        }
    }
    assert_eq!(expected.iter().sum::<u64>(), (CORRUPTED + RANDOM) as u64);

    // All valid datagrams were accepted and answered in the meantime.
    let accepted = stats_sum(&network, |stats| stats.datagrams_accepted);
    let in_flight = network.in_flight() as u64;
    assert_eq!(accepted + in_flight, network.stats().datagrams_sent);
    assert!(network.stats().datagrams_sent - sent_before > 2_500);
    assert!(stats_sum(&network, |stats| stats.probes_started) - probes_before > 1_400);
    assert_eq!(stats_sum(&network, |stats| stats.probes_failed), 0);

    // No member was added, suspected or declared down.
    assert!(views_complete(&network));
    for n in 0..MEMBERS {
        assert_eq!(events(&mut network, n), []);
        let node = network.machine(&addr(n)).expect("node exists");
        assert_eq!(node.status(), Status::Joined);
        assert_eq!(node.all_members().count(), usize::from(MEMBERS) - 1);
        assert!(
            node.all_members()
                .all(|member| member.state == State::Alive)
        );
        assert_eq!(node.incarnation(), 0);
    }
}
