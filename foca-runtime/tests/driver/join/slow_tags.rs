//! Readiness while a member's tags are in transit.

use std::time::Duration;

use foca_runtime::Config;
use foca_runtime::metadata::MetaSettings;

use crate::support::log::Log;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const TAG_BYTES: usize = 60_000;

/// Returns a seed and two newcomers, both of which are fetching its tags. The seed's rate limit
/// holds those back, so the newcomers have the same metadata as each other.
fn during_the_transfer(net: &Net) -> [Member; 3] {
    let mut settings = MetaSettings::default();
    settings.answers_bytes_per_second = 40_000.try_into().expect("not zero");
    let mut seed = net.member_with(0, |config| {
        config.config(Config::fast()).meta_settings(settings)
    });
    net.run(&mut [&mut seed], SECOND);
    let [a, b] = [1, 2].map(|n| {
        net.member_with(n, |config| {
            let config = config.config(Config::fast()).seeds([Net::addr(0)]);
            config.tags([("role", "web")])
        })
    });

    // The newcomers learn of the tags only after their greetings, which would wait for them too.
    let mut members = [seed, a, b];
    net.run(&mut members.each_mut(), SECOND * 6 / 10);
    let data = "x".repeat(TAG_BYTES);
    members[0].handle.set_tag("data", &data).expect("it fits");
    net.run(&mut members.each_mut(), SECOND / 5);
    assert!(members[0].handle.meta_stats().answers_limited > 0);
    members
}

fn is_ready(member: &Member) -> bool {
    member.handle.readiness().is_ready()
}

fn has_tags(member: &Member) -> bool {
    let view = member.handle.view();
    let seed = view.get(&Net::addr(0));
    seed.is_some_and(|seed| seed.tag("data").len() == TAG_BYTES)
}

#[test]
fn newcomers_with_equal_digests_wait_for_the_tags_that_both_fetch() {
    let net = Net::new();
    let [mut seed, mut a, mut b] = during_the_transfer(&net);
    for _ in 0..400 {
        for member in [&a, &b] {
            assert!(has_tags(member) || !is_ready(member));
        }
        net.run(&mut [&mut seed, &mut a, &mut b], SECOND / 100);
    }
    assert!(is_ready(&a) && is_ready(&b));
}

#[test]
fn owner_that_dies_during_the_transfer_delays_readiness_by_five_seconds() {
    let (net, log) = (Net::new(), Log::begin());
    let [seed, mut a, mut b] = during_the_transfer(&net);
    drop(seed);
    // With this timing, neither the failure detector nor the last retry ends the wait.
    for member in [&a, &b] {
        let config = member.handle.config().with_probe_period(5 * SECOND);
        member.handle.set_config(config.unwrap()).unwrap();
        member.tolerate(60);
    }

    net.run(&mut [&mut a, &mut b], 3 * SECOND);
    assert!(!is_ready(&a) && !is_ready(&b));
    net.run(&mut [&mut a, &mut b], 2 * SECOND);
    for member in [&a, &b] {
        assert!(is_ready(member) && !has_tags(member));
    }
    let timeouts = log.text().matches("stopped waiting for metadata").count();
    assert_eq!(timeouts, 2);
}

#[test]
fn update_of_known_tags_does_not_delay_readiness() {
    let net = Net::new();
    let start = |n| {
        let mut settings = MetaSettings::default();
        settings.answers_bytes_per_second = 10_000.try_into().expect("not zero");
        net.member_with(n, |config| {
            let config = config.config(Config::fast()).seeds([Net::addr(0)]);
            config.meta_settings(settings)
        })
    };

    // The newcomers have no tags, so each waits a second for the other's.
    let mut members = [0, 1, 2].map(start);
    members[0].handle.set_tag("data", "x").expect("it fits");
    net.run(&mut members.each_mut(), SECOND * 6 / 10);
    let data = "y".repeat(TAG_BYTES);
    members[0].handle.set_tag("data", &data).expect("it fits");
    assert!(!is_ready(&members[1]));

    net.run(&mut members.each_mut(), 2 * SECOND);
    assert!(is_ready(&members[1]) && !has_tags(&members[1]));
}
