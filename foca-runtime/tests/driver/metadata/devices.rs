//! Members with metadata among devices, which use none.

use std::time::Duration;

use foca_runtime::metadata::MetaSettings;
use foca_runtime::{Config, Readiness};

use crate::support::log::Log;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

const DEVICES: u16 = 50;

fn start(net: &Net, config: &Config, n: u16, generation: u64, seed: u16) -> Member {
    net.start(n, generation, |node| {
        let node = node.config(config.clone()).seeds([Net::addr(seed)]);
        match n {
            1..=DEVICES => node,
            _ => node.tags([("role", "server")]),
        }
    })
}

/// Returns member 0, which has tags and is the seed, and the devices.
fn fleet(net: &Net, config: &Config) -> Vec<Member> {
    let mut members: Vec<_> = (0..=DEVICES).map(|n| start(net, config, n, 1, 0)).collect();
    run(net, &mut members, 10 * config.probe_period, || false);
    members
}

fn run(net: &Net, members: &mut [Member], limit: Duration, is_done: impl Fn() -> bool) -> bool {
    net.run_until(&mut members.iter_mut().collect::<Vec<_>>(), limit, |_| {
        is_done()
    });
    is_done()
}

/// The two newcomers must not take their agreement for a sign that they have all tags.
/// Rule: META-15
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn newcomers_that_join_through_devices_are_ready_with_all_tags() {
    let slow = Config::lan().with_probe_period(20 * SECOND).unwrap();
    for config in [Config::lan(), Config::wan(), Config::fast(), slow] {
        let net = Net::new();
        let mut members = fleet(&net, &config);
        members.extend([100, 101].map(|n| start(&net, &config, n, 1, n - 90)));
        let handles = [1, 2].map(|n| members[members.len() - n].handle.clone());
        let is_ready = || {
            let ready = handles.iter().filter(|node| node.readiness().is_ready());
            let checked = ready.inspect(|node| {
                assert_eq!(
                    node.view().get(&Net::addr(0)).unwrap().tag("role"),
                    "server"
                );
            });
            checked.count() == 2
        };
        let limit = 2 * SECOND + 3 * config.probe_period;
        assert!(run(&net, &mut members, limit, is_ready), "{limit:?}");
    }
}

/// The newcomers agree with each other while both are still fetching the value.
/// Rule: META-15
#[test]
fn newcomers_wait_for_a_value_that_takes_many_round_trips() {
    let net = Net::new();
    net.set_latency(SECOND / 8);
    let bulk = "x".repeat(60_000);
    let mut members = vec![net.start(0, 1, |node| node.tags([("bulk", &*bulk)]))];
    members.extend((100..108).map(|n| start(&net, &Config::lan(), n, 1, 0)));
    let newcomers: Vec<_> = members[1..].iter().map(|it| it.handle.clone()).collect();
    let are_ready = || {
        let ready = newcomers.iter().filter(|node| node.readiness().is_ready());
        let checked = ready.inspect(|node| {
            assert!(node.view().get(&Net::addr(0)).unwrap().tag("bulk") == bulk);
        });
        checked.count() == newcomers.len()
    };
    assert!(run(&net, &mut members, 10 * SECOND, are_ready));
}

/// Each reboot starts another greeting, so they never end.
/// Rule: META-15
#[test]
fn devices_that_keep_rebooting_delay_readiness_by_a_bounded_time() {
    let (net, config) = (Net::new(), Config::lan());
    let mut members = fleet(&net, &config);
    members.insert(0, start(&net, &config, 100, 1, 1));
    let node = members[0].handle.clone();
    let is_ready = (2..=36).any(|generation| {
        // Several reboot, because the newcomer may miss one reboot, or end its greeting by a probe.
        let rebooting = DEVICES - 4..=DEVICES;
        members.truncate(members.len() - rebooting.len());
        members.extend(rebooting.map(|n| start(&net, &config, n, generation, 1)));
        run(&net, &mut members, SECOND / 5, || {
            node.readiness().is_ready()
        })
    });
    assert!(is_ready);
    assert_eq!(node.driver_stats().metadata_timeouts, 1);
    let view = node.view();
    assert_eq!(view.get(&Net::addr(0)).unwrap().tag("role"), "server");
}

/// Returns member 0, which has tags, and the devices, which have no room for another member.
fn full_fleet(net: &Net) -> Vec<Member> {
    let members = fleet(net, &Config::lan());
    let full = Config::lan().with(|settings| settings.members_max = DEVICES.into());
    for device in &members[1..] {
        device
            .handle
            .set_config(full.clone().expect("valid"))
            .expect("valid");
    }
    members
}

/// Rule: JOIN-7, REC-17
#[test]
fn newcomer_joins_through_a_full_device() {
    let join = |n| {
        let (net, log) = (Net::new(), Log::begin());
        let mut members = full_fleet(&net);
        // Each run has another device as its seed, which names other members.
        members.insert(0, start(&net, &Config::lan(), n, 1, n - 99));
        let node = members[0].handle.clone();
        let started = net.now();
        let is_ready = || node.readiness().is_ready();
        assert!(run(&net, &mut members, 70 * SECOND, is_ready), "{n}");
        let took = net.now().duration_since(started);

        // After a minute, a newcomer stops waiting for the fleet and warns, but keeps looking.
        let timed_out = log.text().contains("same member list");
        assert!(!timed_out || took >= 60 * SECOND, "{}", log.text());
        let size = members.len();
        let knows_fleet = || {
            let view = node.view();
            view.len() == size && view.get(&Net::addr(0)).unwrap().tag("role") == "server"
        };
        assert!(timed_out || knows_fleet(), "{n}: ready after {took:?}");
        assert!(run(&net, &mut members, 600 * SECOND, knows_fleet), "{n}");
        took
    };

    // Devices name a few random members, so about one newcomer in 20 finds member 0 much later.
    let mut times: Vec<_> = (100..108).map(join).collect();
    times.sort_unstable();
    assert!(times[4] <= 15 * SECOND, "{times:?}");
}

#[test]
fn newcomer_warns_once_if_no_member_has_room_for_it() {
    let (net, log) = (Net::new(), Log::begin());
    let warnings = || log.text().matches("may have reached `members_max`").count();
    let full = Config::lan()
        .with(|settings| settings.members_max = 1)
        .unwrap();
    // A first seed has no peer to agree with, whether or not it has seeds itself.
    let mut members = vec![start(&net, &full, 1, 1, 1), start(&net, &full, 3, 1, 4)];
    run(&net, &mut members, 70 * SECOND, || false);
    members.push(start(&net, &full, 2, 1, 1));
    run(&net, &mut members, 70 * SECOND, || false);

    members.push(start(&net, &Config::lan(), 100, 1, 1));
    run(&net, &mut members, 59 * SECOND, || false);
    assert_eq!(warnings(), 0);
    for time in [5 * SECOND, 120 * SECOND] {
        run(&net, &mut members, time, || false);
        assert_eq!(warnings(), 1, "{}", log.text());
    }
}

/// Starts a newcomer with tags, and returns how long it takes to have the members and to be ready.
fn join_times(net: &Net, members: &mut Vec<Member>, config: &Config, n: u16) -> [Duration; 2] {
    members.insert(0, start(net, config, n, 1, 0));
    let (node, started) = (members[0].handle.clone(), net.now());
    [Readiness::AwaitingMetadata, Readiness::Ready].map(|step| {
        assert!(run(net, members, 60 * SECOND, || node.readiness() == step));
        net.now().duration_since(started)
    })
}

/// The README states these times.
#[test]
fn device_delays_readiness_by_its_greeting() {
    for (config, is_dead, seconds) in [
        (Config::lan(), false, 1.0..1.3),
        (Config::lan(), true, 1.5..2.5),
        (Config::wan(), false, 2.0..4.0),
        (Config::wan(), true, 10.5..12.5),
    ] {
        let times = [100, 101, 102, 103, 104, 105, 106].map(|newcomer| {
            let net = Net::new();
            let mut members = vec![start(&net, &config, 0, 1, 0), start(&net, &config, 1, 1, 0)];
            run(&net, &mut members, 10 * config.probe_period, || false);
            if is_dead {
                net.cut(&[1], &[newcomer]);
            }
            let [listed, took] = join_times(&net, &mut members, &config, newcomer);
            let last_step = took.abs_diff(listed);
            assert!(last_step.as_secs_f64() < seconds.end, "{last_step:?}");
            assert_eq!(members[0].handle.driver_stats().metadata_timeouts, 0);
            took
        });

        // The greeting alone decides the fastest run. In others, anti-entropy picks the dead device
        // several times in a row, and waits a `probe_rtt` each time.
        let took = times.iter().min().unwrap();
        assert!(
            seconds.contains(&took.as_secs_f64()),
            "{times:?}, not {seconds:?}"
        );
    }
}

/// The greetings have long ended, but the seed holds a value that the newcomer has no room for.
#[test]
fn newcomer_waits_for_the_same_metadata_until_five_seconds_after_the_last_progress() {
    let net = Net::new();
    let mut members = vec![start(&net, &Config::lan(), 0, 1, 0)];
    members[0]
        .handle
        .set_tag("bulk", "x".repeat(9_000))
        .unwrap();
    members.push(net.start(1, 1, |node| {
        let node = node.config(Config::lan()).seeds([Net::addr(0)]);
        node.meta_settings(MetaSettings::default())
    }));
    run(&net, &mut members, 5 * SECOND, || false);

    let mut settings = MetaSettings::default();
    settings.values_bytes_max = 4_000;
    members.push(net.start(100, 1, |node| {
        let node = node.config(Config::lan()).seeds([Net::addr(0)]);
        node.meta_settings(settings).tags([("role", "server")])
    }));
    let node = members[2].handle.clone();
    let is_ready = || node.readiness().is_ready();
    assert!(!run(&net, &mut members, 3 * SECOND, is_ready));

    // One value fewer is missing.
    members[1].handle.leave();
    assert!(!run(&net, &mut members, 5 * SECOND, is_ready));
    assert!(run(&net, &mut members, SECOND, is_ready));
    assert_eq!(node.driver_stats().metadata_timeouts, 1);
}
