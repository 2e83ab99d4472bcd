//! Scaling of retransmissions, suspicion timeouts and the gossip interval with cluster size.

use crate::support;

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::{Config, Event, Instant, Member, Message, Scaled, State, Timer};
use support::fixture::Fixture;
use support::{Id, id, member, millis, on_both_wires, seconds};

/// The maximum relative error of the cluster size, which is not recomputed on every membership
/// change.
const DRIFT: f64 = 1.0 / 64.0;

/// Returns configs without periodic tasks and with a practically unlimited reply budget.
fn quiet() -> [Config; 2] {
    let config = Config::simple().with(|settings| {
        settings.transmissions = Config::lan().transmissions;
        settings.replies_max = 60_000;
    });
    on_both_wires(&config.expect("valid config"))
}

/// Returns memberlist's retransmit limit for a cluster size, rounded up after the multiplication.
fn transmissions(members: f64) -> usize {
    (4.0 * (members + 1.0).log10()).max(4.0).ceil() as usize
}

fn number(id: &Id) -> u16 {
    match id.addr.ip() {
        std::net::IpAddr::V4(ip) => u16::from_be_bytes([ip.octets()[2], ip.octets()[3]]),
        std::net::IpAddr::V6(_) => panic!("test addresses are IPv4"),
    }
}

/// Drains the update queue and counts the transmissions per member.
fn transmit_counts(fixture: &mut Fixture) -> BTreeMap<u16, usize> {
    let mut times = BTreeMap::new();
    loop {
        let sent = fixture.exchange(1, Message::Ping { number: 9 });
        if sent.iter().all(|packet| packet.members.is_empty()) {
            return times;
        }
        for update in sent.iter().flat_map(|packet| &packet.members) {
            *times.entry(number(&update.id)).or_default() += 1;
        }
    }
}

/// Rule: SCALE-1
#[test]
fn transmissions_follow_cluster_size() {
    for config in quiet() {
        let mut fixture = Fixture::new(&config, 2).with_verified_peers();
        let changes = [
            (3, 3..3, State::Alive),
            (200, 3..200, State::Alive),
            (2_000, 200..2_000, State::Alive),
            (200, 200..2_000, State::Down),
            (3, 3..200, State::Down),
        ];
        let mut incarnation = 0;
        for (members, who, becomes) in changes {
            let changed = who.map(|n| member(n, 0, becomes));
            fixture.node.restore(fixture.now, changed);
            assert_eq!(fixture.node.members().len() + 1, members);
            incarnation += 1;
            let updates = [member(2, incarnation, State::Alive)];
            fixture.node.merge(fixture.now, updates);
            let expected = transmissions(members as f64);
            assert_eq!(
                transmit_counts(&mut fixture),
                BTreeMap::from([(2, expected)])
            );
        }
    }
}

/// During a bulk merge, each update's retransmit limit reflects the cluster size at the time it is
/// queued.
/// Rule: SCALE-3
#[test]
fn bulk_join_follows_cluster_size() {
    for config in quiet() {
        let mut fixture = Fixture::new(&config, 1).with_verified_peers();
        let crowd = 2..2_000;
        let members = crowd.clone().map(|n| Member::alive(id(n)));
        fixture.node.merge(fixture.now, members);
        let times = transmit_counts(&mut fixture);
        for n in crowd {
            let known = f64::from(n) + 1.0;
            let min = transmissions(known * (1.0 - DRIFT) - 1.0);
            let expected = min..=transmissions(known);
            assert!(expected.contains(&times[&n]), "{n}: {}", times[&n]);
        }
    }
}

/// Returns the time from suspicion to `Down` while all other peers ack their probes.
fn suspicion_lasts(config: &Config, others: u16) -> Duration {
    let mut fixture = Fixture::new(config, others);
    fixture.advance_acking(millis(10));
    fixture.events();
    let start = fixture.now;
    fixture.node.merge(start, [member(1, 0, State::Suspect)]);
    loop {
        if fixture.events().contains(&Event::MemberDown(id(1))) {
            return fixture.now.duration_since(start);
        }
        for sent in fixture.step() {
            if sent.header.dst != id(1) {
                fixture.ack_ping(&sent);
            }
        }
    }
}

/// Rule: SCALE-1
#[test]
fn suspicion_follows_cluster_size() {
    let config = Config::lan().with(|settings| {
        settings.detector.decay = None;
        settings.pause_tolerance = Duration::ZERO;
    });
    for config in on_both_wires(&config.expect("valid config")) {
        for members in [2, 10, 50, 1_000] {
            let lasted = suspicion_lasts(&config, members - 1).as_secs_f64();
            let expected = 4.0 * f64::from(members).log10().max(1.0);
            let min = 4.0 * (f64::from(members) * (1.0 - DRIFT)).log10().max(1.0);
            let min = if members < 64 { expected } else { min };
            let expected = min - 1e-5..=expected + 1e-5;
            assert!(expected.contains(&lasted), "{members}: {lasted}");
        }
    }
}

/// Returns the times of the next `count` gossip rounds while the update queue is kept non-empty.
fn rounds(fixture: &mut Fixture, count: usize) -> Vec<Instant> {
    let mut rounds = Vec::new();
    let mut incarnation = 0;
    while rounds.len() < count {
        incarnation += 1;
        let updates = [member(1, incarnation, State::Alive)];
        fixture.node.merge(fixture.now, updates);
        let (at, timer) = fixture.node.next_timer().expect("timer is armed");
        if timer == Timer::Gossip {
            rounds.push(at);
        }
        let sent = fixture.step();
        sent.iter().for_each(|ping| fixture.ack_ping(ping));
        fixture.drain_sent();
    }
    rounds
}

/// The gossip interval shrinks in clusters larger than `gossip_base_members`.
/// Rule: SCALE-4
#[test]
fn gossip_interval_follows_cluster_size() {
    let fixed = |settings: &mut foca_core::Settings| settings.gossip_base_members = usize::MAX;
    for config in on_both_wires(&Config::lan()) {
        let fixed = config.with(fixed).expect("valid config");
        for (config, members, expected) in [
            (&config, 3, 0.2),
            (&config, 100, 0.2),
            (&config, 1_000, 0.2 * 2.0 / 3.0),
            (&config, 10_000, 0.1),
            (&fixed, 10_000, 0.2),
        ] {
            let mut fixture = Fixture::new(config, members - 1);
            let rounds = rounds(&mut fixture, 20);
            for pair in rounds.windows(2) {
                let interval = pair[1].duration_since(pair[0]).as_secs_f64();
                let error = (interval - expected).abs();
                assert!(error <= 0.2 * DRIFT, "{members}: {interval}");
            }
        }
    }
}

/// Rule: SCALE-1
#[test]
fn fixed_value_ignores_cluster_size() {
    for config in on_both_wires(&Config::lan()) {
        let changed = config.with(|settings| {
            settings.suspicion = seconds(5).into();
            settings.transmissions = 7.into();
        });
        for others in [1, 30, 3_000] {
            let fixture = Fixture::new(changed.as_ref().expect("valid config"), others);
            let pace = fixture.node.pace();
            assert_eq!((pace.suspicion, pace.transmissions), (seconds(5), 7));
        }
    }
}

/// Rule: SCALE-2
#[test]
fn changed_settings_use_current_size() {
    for config in on_both_wires(&Config::lan()) {
        let mut fixture = Fixture::new(&config, 49);
        let steeper = Scaled {
            least: seconds(1),
            per_decade: seconds(10),
        };
        let changed = config
            .with(|settings| settings.suspicion = steeper)
            .expect("valid config");
        assert_eq!(fixture.node.set_config(fixture.now, changed), Ok(()));
        let suspicion = fixture.node.pace().suspicion.as_secs_f64();
        assert!((suspicion - 10.0 * 50_f64.log10()).abs() < 2e-5);
    }
}

/// Rule: TASK-2
#[test]
fn anti_entropy_replaces_announce() {
    let [native, foca2] = on_both_wires(&Config::lan());
    assert_eq!(native.reconciliation, Some(scaled(seconds(5))));
    assert_eq!(foca2.reconciliation, None);
    let alone = native
        .with(|settings| settings.reconciliation = None)
        .expect("valid config");
    for (config, expected) in [(native, false), (alone, true), (foca2, true)] {
        let mut fixture = Fixture::new(&config, 3);
        let sent = fixture.advance_acking(seconds(120));
        let announces = sent
            .iter()
            .filter(|packet| matches!(packet.header.message, Message::Announce { .. }));
        assert_eq!(announces.count() > 0, expected, "{config:?}");
        let interval = fixture.node.pace().reconciliation;
        assert_eq!(
            interval,
            config.reconciliation.map(|interval| interval.at(4))
        );
    }
}

fn scaled(value: Duration) -> Scaled<Duration> {
    Scaled {
        least: value,
        per_decade: value,
    }
}
