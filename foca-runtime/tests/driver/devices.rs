//! Members with metadata among devices, which use none.

use std::time::Duration;

use foca_runtime::{Config, NodeId};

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

#[test]
fn restarted_seed_exchanges_tags_within_three_seconds() {
    let (net, config) = (Net::new(), Config::lan());
    let mut members = fleet(&net, &config);
    members.push(start(&net, &config, 100, 1, 0));
    let other = members[members.len() - 1].handle.clone();
    members.rotate_left(1);
    for generation in 2..5 {
        run(&net, &mut members, 5 * SECOND, || false);
        members.pop();
        members.push(start(&net, &config, 0, generation, 0));
        let seed = members[members.len() - 1].handle.clone();
        let has_tags = || {
            [(&seed, &other), (&other, &seed)]
                .iter()
                .all(|(node, peer)| {
                    let view = node.view();
                    view.iter()
                        .any(|member| member.id == peer.identity() && !member.tags().is_empty())
                })
        };
        assert!(
            run(&net, &mut members, 3 * SECOND, has_tags),
            "{generation}"
        );
    }
}

#[test]
fn rebooted_device_is_reported_within_five_seconds() {
    let (net, config) = (Net::new(), Config::lan());
    let mut members = fleet(&net, &config);
    let node = members[0].handle.clone();
    let _ = node.view();
    for generation in 2..5 {
        members.pop();
        members.push(start(&net, &config, DEVICES, generation, 1));
        let id = NodeId::new(Net::addr(DEVICES), generation);
        let is_listed = || {
            node.view()
                .iter()
                .any(|member| member.id == id && !member.is_pending())
        };
        assert!(
            run(&net, &mut members, 5 * SECOND, is_listed),
            "{generation}"
        );
    }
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
    let view = node.view();
    assert_eq!(view.get(&Net::addr(0)).unwrap().tag("role"), "server");
}
