//! The durations of the runtime that follow `Config::fast` or the pause tolerance.

use std::time::Duration;

use foca_runtime::{Config, Event, Liveness, MemberView};

use crate::election::Election;
use crate::support::mock_io::MockMember;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(50);

/// Returns `lan` with the probe period and pause tolerance of `fast`.
fn tuned_lan() -> Config {
    let config = Config::lan().with_probe_period(SECOND / 10);
    let config = config.and_then(|config| config.with(|new| new.pause_tolerance = 3 * SECOND));
    config.expect("valid")
}

fn without_tolerance(config: &Config) -> Config {
    let config = config.with(|new| new.pause_tolerance = Duration::ZERO);
    config.expect("valid")
}

/// Starts three candidates, of which the first leads.
fn start(net: &Net, config: &Config) -> (Vec<Member>, Vec<Election>) {
    let start = |n| {
        let member = net.start(n, 1_000 + u64::from(n), |node| {
            let node = node.config(config.clone()).seeds([Net::addr(0)]);
            node.tags([("role", "worker")])
        });
        let election = member.handle.election(|_| true).quorum(2);
        assert!(!leads(&election));
        (member, election)
    };
    let (mut members, elections): (Vec<_>, Vec<_>) = (0..3).map(start).unzip();
    run(net, &mut members, 5 * SECOND);
    assert!(leads(&elections[0]));
    (members, elections)
}

fn run(net: &Net, members: &mut [Member], time: Duration) {
    net.run(&mut members.iter_mut().collect::<Vec<_>>(), time);
}

fn leads(election: &Election) -> bool {
    election.leadership().is_some()
}

#[test]
fn successor_leads_after_the_handover_delay_of_the_preset() {
    for (config, expected) in [(Config::fast(), 350..=600), (tuned_lan(), 2_000..=2_250)] {
        let net = Net::new();
        let (mut members, elections) = start(&net, &config);
        members[0].handle.leave();
        let steps = (1..100).find(|_| {
            run(&net, &mut members, STEP);
            leads(&elections[1])
        });
        let time = STEP * steps.expect("a successor");
        assert!(expected.contains(&time.as_millis()), "{time:?}");
    }
}

#[test]
fn leader_keeps_its_rank_through_a_tolerated_pause_of_its_quorum() {
    for (config, seconds, keeps_rank) in [
        (Config::fast(), 2, true),
        (without_tolerance(&tuned_lan()), 2, false),
        (Config::lan(), 5, true),
        (without_tolerance(&Config::lan()), 5, false),
    ] {
        let net = Net::new();
        let (mut members, elections) = start(&net, &config);
        run(&net, &mut members[..1], seconds * SECOND);
        run(&net, &mut members, 5 * SECOND);
        assert_eq!(leads(&elections[0]), keeps_rank);
    }
}

/// Peers that get ICMP errors tolerate no pause, so a later stop would overlap the successor.
/// Rule: LEAD-8
#[test]
fn tolerance_of_lan_does_not_prolong_a_cut_off_leader() {
    let stops_after = |config: Config| {
        let net = Net::new();
        let (mut members, elections) = start(&net, &config);
        net.cut(&[0], &[1, 2]);
        (1..200).find(|_| {
            run(&net, &mut members, STEP);
            !leads(&elections[0])
        })
    };
    let steps = stops_after(Config::lan()).expect("it stops");
    assert_eq!(Some(steps), stops_after(without_tolerance(&Config::lan())));
}

#[test]
fn long_pause_tolerance_does_not_prolong_a_minority_leader() {
    let config = Config::fast().with(|new| new.pause_tolerance = 60 * SECOND);
    let net = Net::new();
    let (mut members, elections) = start(&net, &config.expect("valid"));
    net.cut(&[0], &[1, 2]);
    run(&net, &mut members, 3 * SECOND);
    assert!(!leads(&elections[0]));
}

#[test]
fn pause_that_outlasts_a_failover_interrupts_the_leader() {
    let intolerant = without_tolerance(&Config::fast());
    for (config, is_stall) in [(intolerant, true), (Config::fast(), false)] {
        let net = Net::new();
        let mut peer = net.start(1, 2, |node| node.config(config.clone()));
        let mut member = MockMember::new(&net, config, &[Net::addr(1)]);
        let election = member.handle.election(|_| true).quorum(1);
        member.run(&mut [&mut peer], 5 * SECOND);
        assert!(election.leadership().is_some());
        member.stall(&mut [&mut peer], 14 * STEP);
        assert_eq!(election.leadership().is_none(), is_stall);
        member.run(&mut [&mut peer], STEP);
        assert_eq!(member.handle.driver_stats().stalls, u64::from(is_stall));
    }
}

/// Rule: LEAD-2
#[test]
fn candidacy_that_comes_with_a_large_change_waits_for_it_to_spread() {
    let net = Net::new();
    net.set_latency(Duration::from_millis(20));
    let (mut members, replaced) = start(&net, &Config::fast());
    // Among three members, the change would spread within the usual delay.
    members.extend((3..18).map(|n| {
        net.member_with(n, |node| {
            let node = node.config(Config::fast()).seeds([Net::addr(0)]);
            node.tags([("role", "web")])
        })
    }));
    run(&net, &mut members, 2 * SECOND);
    let is_worker = |peer: &MemberView| peer.tag("role") == "worker";
    let elections = members[..3]
        .iter()
        .map(|member| member.handle.election(is_worker).quorum(1));
    let elections: Vec<_> = elections.collect();
    drop(replaced);
    let leaders = || {
        (0..3)
            .filter(|n| elections[*n].leadership().is_some())
            .collect::<Vec<_>>()
    };
    run(&net, &mut members, SECOND);
    let senior = members[0].handle.clone();
    let mut undrain = |shards: &str| {
        senior.set_tag("role", "drained").unwrap();
        run(&net, &mut members, SECOND);
        // The senior keeps its rank, because it does not read the election meanwhile.
        assert!(leads(&elections[1]));
        senior
            .set_tags([("role", "worker"), ("shards", shards)])
            .unwrap();
        let steps = (1..1_000).find(|_| {
            run(&net, &mut members, STEP / 5);
            assert_ne!(leaders(), [0, 1]);
            leaders() == [0]
        });
        run(&net, &mut members, SECOND);
        STEP / 5 * steps.expect("a handover")
    };
    let shards = "x".repeat(65_000);
    assert!(undrain(&shards) < 7 * SECOND);
    assert!(
        undrain(&shards) < SECOND / 2,
        "a small change of a large value"
    );
}

#[test]
fn tolerated_pause_is_no_stall() {
    for (config, seconds) in [(Config::fast(), 5), (without_tolerance(&Config::fast()), 2)] {
        let timeout = SECOND * seconds;
        let member = MockMember::new(&Net::new(), config, &[]);
        member.stall(&mut [], timeout - STEP);
        assert_eq!(member.handle.liveness(), Liveness::Live);
        member.stall(&mut [], STEP);
        assert_eq!(member.handle.liveness(), Liveness::Stalled(timeout));
    }
}

#[test]
fn switching_between_lan_and_fast_declares_no_member_down() {
    let net = Net::new();
    let (mut members, _elections) = start(&net, &Config::lan());
    net.lose_every(10);
    for config in [Config::fast(), Config::lan()] {
        for n in 0..members.len() {
            members[n].handle.set_config(config.clone()).expect("valid");
            run(&net, &mut members, 10 * SECOND);
        }
    }
    let mut events = members.iter().flat_map(Member::events);
    assert_eq!(
        events.find(|event| matches!(event, Event::MemberDown(_))),
        None
    );
}
