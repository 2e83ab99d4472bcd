//! Reports of failed probes and lasting faults.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use foca_codec::CheckedEnvelope;
use foca_core::{Foca, NoBroadcasts, Setup};
use foca_core_support::salted;
use foca_runtime::{Config, NodeId, PostcardCodec};

use crate::support::log::Log;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

fn failed_peers(member: &Member) -> Vec<u16> {
    let failures = member.handle.diagnostics().probe_failures.into_iter();
    failures
        .map(|failure| failure.id.socket_addr().port() - Net::addr(0).port())
        .collect()
}

#[test]
fn blocked_link_is_reported_although_relays_hide_it() {
    let net = Net::new();
    let mut members = [0, 1, 2, 3].map(|n| net.member(n));
    net.run(&mut members.each_mut(), 30 * SECOND);
    assert_eq!(members.each_ref().map(failed_peers), [[0_u16; 0]; 4]);
    net.cut(&[2], &[3]);
    net.run(&mut members.each_mut(), 30 * SECOND);
    assert_eq!(
        members.each_ref().map(failed_peers),
        [vec![], vec![], vec![3], vec![2]]
    );
    for member in &members {
        assert_eq!(member.handle.stats().probes_failed, 0);
    }
}

fn relayed_series(member: &Member) -> Vec<String> {
    let metrics = member.handle.prometheus();
    let lines = metrics.lines();
    let series = lines.filter_map(|line| line.strip_prefix("foca_member_relayed"));
    series.map(str::to_owned).collect()
}

fn relayed_probes(member: &Member) -> u64 {
    let metrics = member.handle.prometheus();
    let mut lines = metrics.lines();
    let count = lines.find_map(|line| line.strip_prefix("foca_probes_relayed_total "));
    count.expect("the counter").parse().expect("a number")
}

fn lan_member(net: &Net, n: u16) -> Member {
    net.member_with(n, |config| {
        let config = config.config(Config::lan()).seeds([Net::addr(0)]);
        config.name(format!("m{n}"))
    })
}

#[test]
fn both_ends_of_a_broken_link_name_each_other_while_it_lasts() {
    let net = Net::new();
    let mut members = [0, 1, 2, 3].map(|n| lan_member(&net, n));
    net.run(&mut members.each_mut(), 30 * SECOND);
    let series = |n| vec![format!("{{addr=\"{}\",name=\"m{n}\"}} 1", Net::addr(n))];
    let named = [vec![], vec![], series(3), series(2)];
    net.cut_one_way(&[2], &[3]);
    net.run(&mut members.each_mut(), 60 * SECOND);
    assert_eq!(members.each_ref().map(relayed_series), named);
    let has_count = |member| relayed_probes(member) > 0;
    assert_eq!(
        members.each_ref().map(has_count),
        [false, false, true, true]
    );

    net.heal();
    net.run(&mut members.each_mut(), 15 * SECOND);
    assert_eq!(members.each_ref().map(relayed_series), [[""; 0]; 4]);

    net.cut_one_way(&[2], &[3]);
    net.run(&mut members.each_mut(), 60 * SECOND);
    assert_eq!(members.each_ref().map(relayed_series), named);
    net.run(&mut members.each_mut()[..3], 60 * SECOND);
    assert_eq!(
        members[2].handle.diagnostics().relayed_peers,
        [],
        "the peer is down"
    );
}

#[test]
fn ordinary_loss_names_no_peer() {
    let net = Net::new();
    let mut members = [0, 1, 2, 3, 4].map(|n| lan_member(&net, n));
    net.lose_every(10);
    for _ in 0..600 {
        net.run(&mut members.each_mut(), SECOND);
        for member in &members {
            assert_eq!(member.handle.diagnostics().relayed_peers, []);
        }
    }
    assert!(members.iter().map(relayed_probes).sum::<u64>() > 200);
}

fn link_warnings(log: &Log) -> usize {
    log.text().matches("responds only through relays").count()
}

/// Rule: PROBE-18
#[test]
fn firewall_is_logged_once_per_link_and_minute() {
    let log = Log::begin();
    let net = Net::new();
    let mut members = [0, 1, 2, 3].map(|n| lan_member(&net, n));
    net.run(&mut members.each_mut(), 10 * SECOND);
    net.cut(&[3], &[1, 2]);
    net.run(&mut members.each_mut(), 300 * SECOND);
    let named = members
        .each_ref()
        .map(|member| relayed_series(member).len());
    assert_eq!(named, [0, 1, 1, 2]);
    assert_eq!(link_warnings(&log), 3, "{}", log.text());
}

/// Rule: PROBE-18
#[test]
fn rejecting_firewall_is_named_unless_it_is_brief() {
    let log = Log::begin();
    let net = Net::new();
    let mut members = [0, 1, 2].map(|n| lan_member(&net, n));
    net.run(&mut members.each_mut(), 10 * SECOND);
    for (seconds, named) in [(10, 0), (60, 1)] {
        net.socket(1, |socket| socket.rejected_by = vec![Net::addr(2)]);
        net.socket(2, |socket| socket.rejected_by = vec![Net::addr(1)]);
        net.run(&mut members.each_mut(), seconds * SECOND);
        let series = members
            .each_ref()
            .map(|member| relayed_series(member).len());
        assert_eq!(
            (series, link_warnings(&log)),
            ([0, named, named], 2 * named)
        );

        for n in [1, 2] {
            net.socket(n, |socket| socket.rejected_by.clear());
        }
        net.run(&mut members.each_mut(), 10 * SECOND);
        assert_eq!(members.each_ref().map(relayed_series), [[""; 0]; 3]);
    }
}

/// Rule: PROBE-18
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn heavy_loss_partition_and_crash_block_no_link() {
    let log = Log::begin();
    let net = Net::new();
    let mut members = [0, 1, 2, 3, 4].map(|n| lan_member(&net, n));
    net.lose_percent(25);
    net.run(&mut members.each_mut(), 3_600 * SECOND);
    net.lose_percent(0);
    for seconds in [4, 60] {
        net.cut(&[0, 1], &[2, 3, 4]);
        net.run(&mut members.each_mut(), seconds * SECOND);
        net.heal();
        net.run(&mut members.each_mut(), 60 * SECOND);
    }
    net.run(&mut members.each_mut()[1..], 60 * SECOND);
    assert_eq!(link_warnings(&log), 0);
}

#[test]
fn rejections_are_reported_while_they_last() {
    let net = Net::new();
    let keyed = |n| net.member_with(n, |config| config.seeds([Net::addr(0)]).secret([1; 32]));
    let mut members = [0, 1].map(keyed);
    net.run(&mut members.each_mut(), 10 * SECOND);
    assert_eq!(members[1].handle.diagnostics().recent_rejections, None);
    members[1].handle.set_secret([2; 32]).expect("a key");
    for _ in 0..10 {
        net.run(&mut members.each_mut(), 20 * SECOND);
        let summary = members[1]
            .handle
            .diagnostics()
            .recent_rejections
            .expect("a summary");
        assert!(summary.contains("a key that we do not have"), "{summary}");
        assert!(summary.contains("from 10.0.0.1:7000"), "{summary}");
    }
    members[1].handle.set_secret([1; 32]).expect("a key");
    net.run(&mut members.each_mut(), 121 * SECOND);
    assert_eq!(members[1].handle.diagnostics().recent_rejections, None);
}

#[test]
fn name_conflict_is_a_fault_while_it_lasts() {
    let net = Net::new();
    let named = |n| net.member_with(n, |config| config.seeds([Net::addr(0)]).name("db"));
    let mut first = named(0);
    let mut second = named(1);
    let has_fault = |member: &Member| {
        let metrics = member.handle.prometheus();
        metrics.contains("\nfoca_fault{kind=\"name_conflict\"} 1\n")
    };
    net.run(&mut [&mut first, &mut second], 20 * SECOND);
    assert!(!has_fault(&first));
    net.run(&mut [&mut first, &mut second], 40 * SECOND);
    assert!(has_fault(&first) && has_fault(&second));
    assert!(first.handle.readiness().is_ready());
    drop(second);
    net.run(&mut [&mut first], 90 * SECOND);
    assert!(!has_fault(&first));
}

#[test]
fn unresolved_seeds_are_a_fault_until_one_resolves() {
    static RESOLVES: AtomicBool = AtomicBool::new(false);
    let net = Net::new();
    let mut seed = net.member(0);
    let mut member = net.member_with(1, |config| {
        let resolve = |name: &str| {
            if RESOLVES.load(Ordering::Relaxed) && name == "seed:7000" {
                Ok(vec![Net::addr(0)])
            } else {
                Err(io::ErrorKind::NotFound.into())
            }
        };
        config
            .seed_names(["seed:7000", "gone:7000"])
            .resolver(resolve)
    });
    member.handle.add_seeds([Net::addr(0)]).expect("it runs");
    let series = "\nfoca_fault{kind=\"seed_unresolved\"} 1\n";
    for is_faulty in [true, false] {
        RESOLVES.store(!is_faulty, Ordering::Relaxed);
        // The lookup runs on a thread, in real time.
        let start = Instant::now();
        while member.handle.prometheus().contains(series) != is_faulty {
            assert!(start.elapsed() < 120 * SECOND, "{is_faulty}");
            net.run(&mut [&mut seed, &mut member], SECOND);
        }
    }
}

#[test]
fn silent_seed_on_the_default_port_is_reported_with_the_own_port() {
    let log = Log::begin();
    let net = Net::new();
    let seed = std::net::SocketAddr::from(([10, 0, 0, 2], 7946));
    let mut member = net.member_with(1, |config| config.seeds([seed]));
    net.run(&mut [&mut member], 15 * SECOND);
    let text = log.text();
    assert!(text.contains("write them as HOST:7001\n"), "{text}");
    assert!(!text.contains("all is well"), "{text}");
}

/// Rule: EXT-2
#[test]
fn malformed_extension_datagrams_are_logged_with_their_sender() {
    let log = Log::begin();
    let net = Net::new();
    let tagged = |n| net.member_with(n, |config| config.seeds([Net::addr(0)]).tags([("a", "b")]));
    let mut members = [0, 1].map(tagged);
    net.run(&mut members.each_mut(), 10 * SECOND);
    assert!(!log.text().contains("rejected"), "{}", log.text());

    let config = Config::simple().with(|settings| settings.extensions = true);
    let setup = Setup {
        identity: NodeId::new(Net::addr(1), 1),
        config: config.expect("valid"),
        codec: PostcardCodec,
        broadcasts: NoBroadcasts,
        envelope: Box::new(CheckedEnvelope::default()),
        seed: salted(1),
    };
    let mut sender = Foca::new(setup, net.now()).expect("valid");
    let (to, mut datagram) = (NodeId::new(Net::addr(0), 1), vec![0; 1_232]);
    let sent = sender.send_extension(net.now(), &to, 0, &mut datagram, |_, out| {
        // The format, a clock, and an entry of a reserved type.
        out[..3].copy_from_slice(&[0, 0, 7]);
        3
    });
    datagram.truncate(sent.expect("a datagram").len);
    let copies = vec![(datagram, Net::addr(1)); 3];
    net.socket(0, |socket| socket.inbox.extend(copies));
    net.run(&mut members.each_mut(), 130 * SECOND);

    assert_eq!(members[0].handle.meta_stats().datagrams_malformed, 3);
    let text = log.text();
    let lines = text.lines();
    let reasons = lines.filter_map(|line| Some(line.split_once("datagrams were rejected; ")?.1));
    assert_eq!(
        reasons.collect::<Vec<_>>(),
        [
            "1 was undecodable, from 10.0.0.1:7001",
            "2 were undecodable, the last one from 10.0.0.1:7001"
        ]
    );
}
