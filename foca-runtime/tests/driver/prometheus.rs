//! The Prometheus output of a running cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_runtime::Config;

use crate::sim::{Member, Net};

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
