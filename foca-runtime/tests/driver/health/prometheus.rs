//! The Prometheus output of a running cluster.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use foca_runtime::{Config, NodeId, State};

use crate::support::mock_io::MockMember;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

/// Parses samples by name and labels, checking that each follows its `HELP` and `TYPE` lines.
fn parse(text: &str) -> BTreeMap<&str, f64> {
    let mut described = "";
    let mut values = BTreeMap::new();
    for line in text.lines() {
        if let Some(line) = line.strip_prefix("# HELP ") {
            let (name, help) = line.split_once(' ').expect("a help text");
            assert!(help.ends_with('.') && name != described, "{line}");
            described = name;
        } else if let Some(line) = line.strip_prefix("# TYPE ") {
            let (name, kind) = line.split_once(' ').expect("a type");
            assert_eq!(
                (name, kind == "counter"),
                (described, name.ends_with("_total"))
            );
        } else {
            let (name, value) = line.rsplit_once(' ').expect("a value");
            assert_eq!(name.split('{').next(), Some(described));
            let former = values.insert(name, value.parse().expect("a number"));
            assert_eq!(former, None, "{name} is there twice");
        }
    }
    values
}

#[test]
fn prometheus_has_counters_and_members() {
    let net = Net::new();
    let join = |n, name: &str| {
        net.member_with(n, |config| {
            let config = config.config(Config::lan()).seeds([Net::addr(0)]);
            let config = config.cluster("a \"b\"").name(name);
            config.retain_departed(3_600 * SECOND)
        })
    };
    let mut first = join(0, "a");
    let mut second = join(1, "b");
    let mut third = join(2, "c\nd");
    let handles = [&first, &second].map(|member: &Member| member.handle.clone());
    drop(handles.each_ref().map(|handle| handle.view()));
    net.run(&mut [&mut first, &mut second, &mut third], 30 * SECOND);
    drop(third);
    net.run(&mut [&mut first, &mut second], 60 * SECOND);

    let texts = handles.each_ref().map(|handle| handle.prometheus());
    let [values, others] = texts.each_ref().map(|text| parse(text));
    for (state, count) in [
        ("alive", 2.0),
        ("suspect", 0.0),
        ("down", 1.0),
        ("left", 0.0),
    ] {
        assert_eq!(
            values[&*format!("foca_members{{state=\"{state}\"}}")],
            count
        );
    }
    let down = "foca_member_down_timestamp_seconds{addr=\"10.0.0.1:7002\",name=\"c\u{FFFD}d\"}";
    assert!(values[down] > 1.6e9, "a time");
    assert!(values["foca_agreed_timestamp_seconds"] > 1.6e9, "a time");
    let hash = "foca_view_hash{cluster=\"a \\\"b\\\"\"}";
    assert!(values[hash] > 0.0 && values[hash] == others[hash]);
    let stats = handles[0].stats();
    assert_eq!(values["foca_bytes_sent_total"], stats.bytes_sent as f64);
    let rtt = stats.smoothed_rtt.as_secs_f64();
    assert_eq!(values["foca_smoothed_rtt_seconds"], rtt);
    for name in [
        "foca_local_health",
        "foca_datagrams_rejected_total{kind=\"too_long\"}",
        "foca_driver_send_errors_total{kind=\"refused\"}",
        "foca_driver_gone_dropped_total",
    ] {
        assert_eq!(values[name], 0.0, "{name}");
    }
    assert!(values["foca_meta_datagrams_sent_total"] > 0.0);
}

/// Starts `host{n}` of the cluster `prod`, with its view.
fn host(net: &Net, n: u16, generation: u64) -> Member {
    let member = net.start(n, generation, |config| {
        let config = config.config(Config::lan()).seeds([Net::addr(0)]);
        let config = config.cluster("prod").name(format!("host{n}"));
        config.retain_departed(3_600 * SECOND)
    });
    drop(member.handle.view());
    member
}

/// Starts `count` hosts, and runs until they have joined.
fn hosts(net: &Net, count: u16) -> Vec<Member> {
    let mut hosts: Vec<_> = (0..count).map(|n| host(net, n, 1)).collect();
    run(net, &mut hosts, 30);
    hosts
}

fn run(net: &Net, members: &mut [Member], seconds: u32) {
    let mut members: Vec<_> = members.iter_mut().collect();
    net.run(&mut members, seconds * SECOND);
}

fn gauge(member: &Member, name: &str) -> f64 {
    parse(&member.handle.prometheus())[&*format!("{name}{{cluster=\"prod\"}}")]
}

/// Returns the samples of `foca_member_absent`, as text.
fn absent(member: &Member) -> Vec<String> {
    let text = member.handle.prometheus();
    let lines = text.lines();
    let samples = lines.filter_map(|line| line.strip_prefix("foca_member_absent"));
    samples.map(str::to_owned).collect()
}

/// Returns the sample that [`absent`] should have for `host{n}`.
fn report(n: u16, state: &str, weight: &str) -> String {
    let member = format!(r#"member_name="host{n}",member_addr="{}""#, Net::addr(n));
    format!(r#"{{cluster="prod",member_state="{state}",{member}}} {weight}"#)
}

#[test]
fn only_a_majority_reports_absent_members_with_infinite_weight() {
    let net = Net::new();
    let mut hosts = hosts(&net, 4);
    assert_eq!(gauge(&hosts[0], "foca_view_size"), 4.0);
    assert_eq!(absent(&hosts[0]), [""; 0]);

    net.cut(&[0, 1, 2], &[3]);
    run(&net, &mut hosts, 120);
    assert_eq!(gauge(&hosts[0], "foca_view_size"), 3.0);
    assert_eq!(absent(&hosts[0]), [report(3, "down", "+Inf")]);
    assert_eq!(gauge(&hosts[3], "foca_view_size"), 1.0);
    assert_eq!(absent(&hosts[3]), [0, 1, 2].map(|n| report(n, "down", "1")));

    // Half is no majority, and a member that left counts against it.
    hosts[2].handle.leave();
    run(&net, &mut hosts, 10);
    let expected = [report(3, "down", "2"), report(2, "left", "2")];
    assert_eq!(absent(&hosts[0]), expected);

    net.heal();
    run(&net, &mut hosts, 120);
    assert_eq!(absent(&hosts[0]), [report(2, "left", "+Inf")]);
}

#[test]
fn node_with_a_suspect_claims_no_majority() {
    let net = Net::new();
    let mut hosts = hosts(&net, 5);
    hosts.pop();
    run(&net, &mut hosts, 60);
    assert_eq!(gauge(&hosts[0], "foca_view_suspects"), 0.0);
    assert_eq!(absent(&hosts[0]), [report(4, "down", "+Inf")]);

    let mut peer = hosts[0].handle.member(Net::addr(1)).expect("a member");
    peer.state = State::Suspect;
    hosts[0].handle.merge([peer]).expect("it runs");
    run(&net, &mut hosts[..1], 0);
    assert_eq!(gauge(&hosts[0], "foca_view_suspects"), 1.0);
    assert_eq!(gauge(&hosts[0], "foca_view_size"), 4.0);
    assert_eq!(absent(&hosts[0]), [report(4, "down", "4")]);
}

#[test]
fn members_that_left_count_against_a_majority_even_if_unlisted() {
    let net = Net::new();
    let mut hosts = hosts(&net, 1);
    for (state, peers) in [(State::Alive, 1..104), (State::Left, 52..104)] {
        let records = peers.map(|n| foca_core::Member {
            state,
            ..foca_core::Member::alive(NodeId::new(Net::addr(n), 1))
        });
        hosts[0].handle.merge(records).expect("it runs");
        run(&net, &mut hosts, 0);
    }

    let reports = absent(&hosts[0]);
    assert_eq!(reports.len(), 50);
    assert!(reports.iter().all(|it| it.ends_with(" 52")), "{reports:?}");
}

#[test]
fn view_of_a_stalled_node_is_empty_and_keeps_ageing() {
    let mut member = MockMember::new(&Net::new(), Config::lan(), &[]);
    let size_and_age = |member: &MockMember| {
        let text = member.handle.prometheus();
        let values = parse(&text);
        ["size", "age_seconds"].map(|name| values[&*format!("foca_view_{name}{{cluster=\"\"}}")])
    };
    assert_eq!(size_and_age(&member), [1.0, 0.0]);
    member.stall(&mut [], 60 * SECOND);
    assert_eq!(size_and_age(&member), [0.0, 60.0]);
    member.run(&mut [], SECOND);
    assert_eq!(size_and_age(&member), [1.0, 61.0]);
}

#[test]
fn reports_of_a_stopped_node_have_no_weight() {
    let net = Net::new();
    let mut hosts = hosts(&net, 3);
    run(&net, &mut hosts[..2], 60);
    assert_eq!(absent(&hosts[0]), [report(2, "down", "+Inf")]);

    hosts[0].driver = None;
    assert_eq!(gauge(&hosts[0], "foca_view_size"), 0.0);
    assert_eq!(absent(&hosts[0]), [report(2, "down", "0")]);
}

#[test]
fn view_age_starts_over_when_a_member_joins_restarts_or_departs() {
    let net = Net::new();
    let mut hosts = hosts(&net, 1);
    let assert_age_after = |hosts: &mut [Member], seconds, expected: Range<f64>| {
        run(&net, hosts, seconds);
        let age = gauge(&hosts[0], "foca_view_age_seconds");
        assert!(expected.contains(&age), "{age} is not in {expected:?}");
    };
    assert_age_after(&mut hosts, 0, 30.0..30.1);

    hosts.push(host(&net, 1, 1));
    assert_age_after(&mut hosts, 100, 95.0..100.1);
    hosts.pop();
    hosts.push(host(&net, 1, 2));
    assert_age_after(&mut hosts, 100, 95.0..100.1);
    hosts[1].handle.leave();
    assert_age_after(&mut hosts, 100, 95.0..100.1);
}

#[test]
fn tags_and_suspicions_change_neither_age_nor_size_of_the_view() {
    let net = Net::new();
    let mut hosts = hosts(&net, 2);
    let before = gauge(&hosts[0], "foca_view_age_seconds");
    hosts[1].handle.set_tag("load", "1").expect("a valid tag");
    run(&net, &mut hosts, 10);

    let first = hosts[0].handle.clone();
    let has_suspect = |_| first.view().iter().any(|it| it.state == State::Suspect);
    net.run_until(&mut [&mut hosts[0]], 10 * SECOND, has_suspect);
    assert!(has_suspect(net.now()));
    assert_eq!(gauge(&hosts[0], "foca_view_size"), 2.0);
    assert!(gauge(&hosts[0], "foca_view_age_seconds") > before + 10.0);
}
