//! Members with metadata among devices, which use none.

use std::time::Duration;

use foca_runtime::Config;

use crate::sim::{Member, Net};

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
        members.pop();
        members.push(start(&net, &config, DEVICES, generation, 1));
        run(&net, &mut members, SECOND / 5, || {
            node.readiness().is_ready()
        })
    });
    assert!(is_ready);
    assert_eq!(node.driver_stats().metadata_timeouts, 1);
    let view = node.view();
    assert_eq!(view.get(&Net::addr(0)).unwrap().tag("role"), "server");
}
