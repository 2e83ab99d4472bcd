//! Tolerance of paused members, which must not delay the detection of killed ones.

use crate::support;

use std::ops::Range;
use std::time::Duration;

use foca_core::{Config, Event, Message, State};
use foca_sim_network::cluster::views_complete;
use foca_sim_network::{Link, Network};
use support::fixture::{Fixture, index_of};
use support::{
    Cluster, addr, announce, at, events, id, member, millis, node, salted, seconds, state,
};

const TOLERANCE: Duration = seconds(10);
const VICTIM: u16 = 1;

fn tolerant(config: &Config) -> Config {
    config
        .with(|settings| settings.pause_tolerance = TOLERANCE)
        .expect("valid config")
}

/// A cluster to simulate.
#[derive(Clone, Copy, Debug)]
struct Case {
    members: u16,
    seed: u64,
    loss_percent: u32,
}

fn cases() -> impl Iterator<Item = Case> {
    // Cluster sizes, each with its number of seeds.
    let sizes = [(3, 20), (50, support::cases(12)), (150, support::cases(2))];
    sizes.into_iter().flat_map(|(members, seeds)| {
        (0..seeds.into()).map(move |seed| Case {
            members,
            seed,
            loss_percent: if seed % 2 == 0 { 0 } else { 10 },
        })
    })
}

impl Case {
    fn start(self, config: &Config) -> Cluster {
        self.start_mixed(|_| config.clone())
    }

    /// Starts a converged cluster whose member `n` has the configuration `config(n)`.
    fn start_mixed(self, config: impl Fn(u16) -> Config) -> Cluster {
        // A migrating VM loses the datagrams that a stopped process finds in its socket buffer.
        let socket_buffer = if self.seed % 4 < 2 { 256 } else { 0 };
        let mut network = Network::new(salted(self.seed)).with_socket_buffer(socket_buffer);
        for n in 0..self.members {
            let mut node = node(id(n), config(n), self.seed * 1_000 + u64::from(n));
            node.enable_port_unreachable();
            network.insert(addr(n), node);
        }
        (1..self.members).for_each(|n| announce(&mut network, n, 0));
        while !views_complete(&network) {
            assert!(network.now() < at(120), "{self:?} did not converge");
            network.run_for(seconds(1));
        }
        network.run_for(seconds(5) + millis(self.seed * 137 % 1_000));
        network.set_link(Link {
            loss_per_million: self.loss_percent * 10_000,
            ..Link::default()
        });
        network
    }

    /// Drains all events, and returns the number of `Down` declarations among them.
    fn downs(self, network: &mut Cluster) -> usize {
        let all = (0..self.members).flat_map(|n| events(network, n));
        all.filter(|event| matches!(event, Event::MemberDown(_)))
            .count()
    }

    /// Returns the times until the first and the last peer list the victim as down.
    fn detection(self, network: &mut Cluster) -> Range<Duration> {
        let start = network.now();
        let mut first = None;
        loop {
            network.run_for(millis(20));
            let elapsed = network.now().duration_since(start);
            assert!(elapsed < seconds(90), "{self:?} did not detect the failure");
            let is_down = |n: &u16| state(network, *n, VICTIM) == Some(State::Down);
            let count = (0..self.members).filter(is_down).count();
            if count > 0 {
                let first = *first.get_or_insert(elapsed);
                if count + 1 == usize::from(self.members) {
                    return first..elapsed;
                }
            }
        }
    }
}

fn pause(network: &mut Cluster, members: Range<u16>, duration: Duration) {
    members.clone().for_each(|n| network.pause(&addr(n)));
    network.run_for(duration);
    members.for_each(|n| network.resume(&addr(n)));
}

/// Rule: SUS-14
#[test]
fn pauses_within_the_tolerance_cause_no_down() {
    for case in cases() {
        let mut network = case.start(&tolerant(&Config::lan()));
        // One member, another pause right after its first, and then a third of the cluster.
        for (members, duration, rest) in [
            (1..2, seconds(8), seconds(1)),
            (1..2, seconds(8), seconds(5)),
            (1..case.members / 3 + 2, TOLERANCE, seconds(20)),
        ] {
            pause(&mut network, members, duration);
            network.run_for(rest);
        }
        assert_eq!(case.downs(&mut network), 0, "{case:?}");
        assert!(views_complete(&network), "{case:?}");
    }
}

/// Members that are paused while they suspect the victim miss its refutation.
/// Rule: SUS-14
#[test]
fn overlapping_pauses_cause_no_down() {
    for case in cases() {
        let mut network = case.start(&tolerant(&Config::lan()));
        let observers = 2..case.members / 2 + 2;
        network.pause(&addr(VICTIM));
        network.run_for(seconds(7));
        observers.clone().for_each(|n| network.pause(&addr(n)));
        network.run_for(seconds(1));
        network.resume(&addr(VICTIM));
        pause(&mut network, observers, seconds(7));
        network.run_for(seconds(20));
        assert_eq!(case.downs(&mut network), 0, "{case:?}");
    }
}

/// Rule: SUS-14, SUS-15
#[test]
fn killed_process_is_detected_as_fast_as_without_tolerance() {
    let mut delayed = Vec::new();
    for case in cases() {
        let presets = [Config::lan(), Config::simple()];
        for config in &presets[..if case.members == 3 { 2 } else { 1 }] {
            let [plain, tolerant] = [config.clone(), tolerant(config)].map(|config| {
                let mut network = case.start(&config);
                network.kill(&addr(VICTIM));
                case.detection(&mut network)
            });
            if case.loss_percent == 0 {
                assert_eq!(tolerant, plain, "{case:?}");
            } else if tolerant != plain {
                assert!(tolerant.end < plain.end + TOLERANCE, "{case:?}");
                delayed.push((case, plain, tolerant));
            }
        }
    }
    // A peer that loses both its ICMP error and the first `Down` starts to tolerate the silence.
    assert!(delayed.len() <= 4, "of over 20 lossy runs: {delayed:?}");
}

/// Rule: TIME-4
#[test]
fn lan_survives_a_pause_of_five_seconds() {
    for case in cases().filter(|case| case.loss_percent == 0) {
        for (pause, survives) in [(5, true), (12, false)] {
            let mut network = case.start(&Config::lan());
            network.pause(&addr(VICTIM));
            network.run_for(seconds(pause));
            network.resume(&addr(VICTIM));
            network.run_for(seconds(10));
            let seen = events(&mut network, 0);
            let is_down = seen.iter().any(|it| matches!(it, Event::MemberDown(_)));
            assert_eq!(is_down, !survives, "{case:?}, {pause} s");
        }
    }
}

/// Rule: SUS-14
#[test]
fn failed_host_is_detected_later_by_the_tolerance() {
    let mut delayed = Vec::new();
    // Loss can pass for an outage, whose extra rounds are part of the tolerance (CHK-12).
    let impatient = Config::lan().with(|settings| {
        settings.detector.patience = false;
        settings.pause_tolerance = Duration::ZERO;
    });
    let impatient = impatient.expect("valid config");
    for case in cases() {
        let [plain, tolerant] = [impatient.clone(), tolerant(&Config::lan())].map(|config| {
            let mut network = case.start(&config);
            network.remove(&addr(VICTIM));
            case.detection(&mut network)
        });
        assert_eq!(tolerant.start, plain.start + TOLERANCE, "{case:?}");

        // A lost `Down` costs a few gossip rounds, but never another suspicion or tolerance.
        let delay = tolerant.end.saturating_sub(plain.end + TOLERANCE);
        assert!(delay <= impatient.probe_period, "{case:?}: {delay:?}");
        if !delay.is_zero() {
            delayed.push((case, delay));
        }
    }
    // The `Down` takes other random paths in each run, so either run of a pair can be the slower.
    assert!(delayed.len() <= cases().count() / 3, "{delayed:?}");
}

/// Rule: SUS-15
#[test]
fn kill_during_a_pause_ends_the_tolerance() {
    let config = Config::lan().with(|settings| settings.pause_tolerance = seconds(60));
    let config = config.expect("valid config");
    let mut delayed = Vec::new();
    for case in cases() {
        let mut network = case.start(&config);
        network.pause(&addr(VICTIM));
        network.run_for(millis(4_000 + case.seed * 3_700 % 20_000));
        network.kill(&addr(VICTIM));
        let detection = case.detection(&mut network);
        // Each lost `Ping` or ICMP error costs a probe period.
        let limit = seconds(if case.loss_percent == 0 { 3 } else { 10 });
        assert!(detection.end < limit, "{case:?}: {detection:?}");
        if detection.end >= seconds(3) {
            delayed.push((case, detection));
        }
    }
    assert!(delayed.len() <= 2, "of over 10 lossy runs: {delayed:?}");
}

/// Rule: SUS-15
#[test]
fn member_without_tolerance_decides_for_all() {
    for case in cases().filter(|case| case.loss_percent == 0) {
        let config = Config::lan().with(|settings| settings.pause_tolerance = seconds(80));
        let config = config.expect("valid config");
        let mut network = case.start_mixed(|n| match n {
            0 => Config::lan(),
            _ => config.clone(),
        });
        network.pause(&addr(VICTIM));
        let detection = case.detection(&mut network);
        assert!(detection.end < seconds(40), "{case:?}: {detection:?}");
        assert!(detection.end < detection.start + seconds(1), "{case:?}");
        network.resume(&addr(VICTIM));
        network.run_for(seconds(10));
        assert!(views_complete(&network), "{case:?}");
    }
}

#[test]
fn members_with_different_probe_periods_stay_up() {
    let fast = Config::lan().with_probe_period(millis(250));
    let fast = fast.expect("valid config");
    for case in cases().filter(|case| case.seed < 4 && case.members <= 50) {
        let mut network = case.start_mixed(|n| match n % 2 {
            0 => fast.clone(),
            _ => Config::lan(),
        });
        network.run_for(seconds(60));
        assert_eq!(case.downs(&mut network), 0, "{case:?}");
        network.remove(&addr(VICTIM));
        assert!(case.detection(&mut network).end < seconds(10), "{case:?}");
    }
}

/// Returns a node with a tolerance that has just learned of a suspicion of the victim. It probes so
/// rarely that it sends nothing else to the victim.
fn suspecting() -> Fixture {
    let config = Config::simple().with(|settings| {
        settings.probe_period = seconds(3_600);
        settings.detector.deafness = false;
    });
    let mut fixture = Fixture::new(&tolerant(&config.expect("valid config")), 5);
    let suspect = member(VICTIM, 0, State::Suspect);
    assert_eq!(fixture.deliver_with(2, Message::Gossip, &[suspect]), Ok(()));
    fixture
}

/// Rule: SUS-14
#[test]
fn stalled_node_pings_a_suspect_before_declaring_it_down() {
    let mut fixture = suspecting();
    fixture.advance(seconds(3) - millis(1));
    fixture.fire_timer();
    fixture.drain_sent();
    fixture.now = fixture.now + seconds(60);
    fixture.node.handle_timeout(fixture.now);
    assert_eq!(fixture.state(VICTIM), Some(State::Suspect));
    let sent = fixture.drain_sent();
    assert!(sent.iter().any(|packet| {
        matches!(packet.header.message, Message::Ping { .. })
            && index_of(&packet.header.dst) == VICTIM
    }));
    fixture.advance(TOLERANCE);
    assert_eq!(fixture.state(VICTIM), Some(State::Down));
}

/// Rule: SUS-15
#[test]
fn doubted_down_of_a_peer_gets_no_tolerance() {
    let mut fixture = Fixture::new(&tolerant(&Config::lan()), 5);
    let down = member(VICTIM, 0, State::Down);
    assert_eq!(fixture.deliver_with(2, Message::Gossip, &[down]), Ok(()));
    assert_eq!(fixture.state(VICTIM), Some(State::Suspect));
    fixture.advance(millis(340));
    assert_eq!(fixture.state(VICTIM), Some(State::Down));
}

/// The member that was cut off learns of the `Down` through anti-entropy, not through gossip.
/// Rule: SUS-15, REC-8
#[test]
fn down_from_anti_entropy_gets_no_tolerance() {
    let config = Config::lan().with(|settings| settings.pause_tolerance = seconds(600));
    let config = config.expect("valid config");
    for case in cases().filter(|case| case.seed == 2 && case.members == 50) {
        let mut network = case.start(&config);
        network.pause(&addr(2));
        network.kill(&addr(VICTIM));
        network.run_for(seconds(60));
        network.partition(|from, to| (*from, *to) == (addr(2), addr(VICTIM)));
        network.resume(&addr(2));
        assert!(case.detection(&mut network).end < seconds(30));
    }
}
