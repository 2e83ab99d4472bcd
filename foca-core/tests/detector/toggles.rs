//! Settings that disable parts of the failure detector to match other SWIM implementations.

use crate::support;

use foca_core::{Config, Detector, Event, Member, Message, Periodic, State, Stats, Unsent};
use foca_sim_network::Link;
use support::fixture::{Stage, receivers};
use support::{
    addr, both_wires, credulous, events, formed, id, member, millis, on_both_wires, seconds,
};

/// Returns, for each wire format, the default config paired with `true` and the changed config
/// paired with `false`.
fn configs(switch_off: fn(&mut Detector)) -> Vec<(bool, Config)> {
    let mut all = vec![];
    for config in both_wires() {
        let without = config.with(|it| switch_off(&mut it.detector));
        all.push((true, config));
        all.push((false, without.expect("valid")));
    }
    all
}

fn is_suspected(member: &Member<support::Id>) -> bool {
    member.state == State::Suspect
}

/// Without `sent_probes_only`, a probe can time out while its `Ping` is still queued.
/// Rule: PROBE-10
#[test]
fn queued_ping_can_suspect() {
    for (on, config) in configs(|it| it.sent_probes_only = false) {
        let mut stage = Stage::new(&config, 9);
        stage.serve();
        let begun = stage.now;
        if on {
            assert_eq!(stage.node.poll_timeout(), None, "it waits for its Ping");
            continue;
        }
        stage.serve();
        assert_eq!(stage.now, begun + config.probe_rtt);
        stage.serve();
        assert_eq!(stage.now, begun + config.probe_period);
        assert_eq!(
            stage.node.members().filter(|it| is_suspected(it)).count(),
            1
        );
        assert_eq!(stage.node.stats().probes_void, 0);
    }
}

/// Without `sent_probes_only`, a `Ping` that fails to send counts as unanswered.
/// Rule: PROBE-10
#[test]
fn unsent_ping_can_suspect() {
    for (on, config) in configs(|it| it.sent_probes_only = false) {
        let mut stage = Stage::new(&config, 9);
        let end = stage.now + config.probe_period * 2;
        while stage.node.poll_timeout().is_some_and(|at| at <= end) {
            stage.serve();
            while stage
                .node
                .poll_transmit(stage.now, &mut [0; 2_000])
                .is_some()
            {
                stage.node.handle_unsent(stage.now, Unsent::Failed);
            }
        }
        assert_eq!(stage.node.members().any(is_suspected), !on);
    }
}

/// Indirect probes work with and without `sent_probes_only`.
/// Rule: PROBE-10
#[test]
fn early_clock_accepts_relay_answers() {
    for (_, config) in configs(|it| it.sent_probes_only = false) {
        let mut stage = Stage::new(&config, 9);
        let (target, number) = stage.next_probe();
        let help = stage.next();
        assert_eq!(help.len(), config.indirect_probes);
        let answer = Message::ForwardedAck {
            origin: id(target),
            number,
        };
        assert_eq!(
            stage.tell(support::fixture::name(&help[0].header.dst), answer),
            Ok(())
        );
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Alive));
        assert_eq!(stage.node.stats().probes_started, 2);
    }
}

/// With `buddy`, every datagram to a suspect carries the suspicion, even after its transmissions
/// are used up.
/// Rule: SUS-8
#[test]
fn buddy_tells_suspects_each_time() {
    for (on, config) in configs(|it| it.buddy = false) {
        let config = config.with(|it| it.transmissions = 1.into());
        let mut stage = Stage::new(&config.expect("valid"), 9);
        let suspicion = [member(5, 0, State::Suspect)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &suspicion), Ok(()));
        let spent = stage.ask(2, Message::Ping { number: 1 });
        assert_eq!(spent[0].members, suspicion);
        let said = stage.ask(5, Message::Ping { number: 2 });
        assert_eq!(said[0].members.len(), usize::from(on));
    }
}

/// A node that receives nothing declares peers down only if `deafness` (isolation detection) is
/// disabled.
/// Rule: SUS-8
#[test]
fn deafness_prevents_down() {
    for (on, config) in configs(|it| it.deafness = false) {
        let mut stage = Stage::new(&config, 9);
        stage.pass(config.probe_period * 2 + config.suspicion.least);
        let down = stage.node.all_members().any(|it| it.state == State::Down);
        assert_eq!(down, !on);
        assert!(stage.node.members().any(|it| it.state == State::Alive));
    }
}

/// With `talks_to_the_down`, the node applies updates and acks pings from a down member, which
/// stays down.
/// Rule: RCV-9
#[test]
fn talks_to_the_down_accepts_updates() {
    for (off, config) in configs(|it| it.talks_to_the_down = true) {
        let mut stage = Stage::new(&credulous(&config), 9);
        let down = [member(5, 3, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        let suspicion = [member(6, 0, State::Suspect)];
        assert_eq!(stage.tell_with(5, Message::Gossip, &suspicion), Ok(()));
        assert_eq!(stage.state(6) == Some(State::Suspect), !off);
        let said = stage.ask(5, Message::Ping { number: 1 });
        let acks = receivers(&said, |it| matches!(it, Message::Ack { .. }));
        assert_eq!(acks == [5], !off);
        assert_eq!(stage.state(5), Some(State::Down), "it overrode nothing");
    }
}

/// Rule: RCV-9
#[test]
fn talks_to_the_down_sends_gossip() {
    for (off, config) in configs(|it| it.talks_to_the_down = true) {
        let config = config.with(|it| {
            it.detector.doubts_early_verdicts = false;
            it.transmissions = 200.into();
            it.periodic_gossip = Some(Periodic {
                every: millis(200),
                members: 3,
            });
        });
        let mut stage = Stage::new(&config.expect("valid"), 9);
        let down = [member(5, 3, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        stage.said();
        let told = receivers(&stage.pass(seconds(10)), |it| *it == Message::Gossip);
        assert!(told.contains(&6));
        assert_eq!(told.contains(&5), !off);
    }
}

/// Without `refutes_at_once`, a refutation is piggybacked on the next datagram.
/// Rule: REF-5
#[test]
fn refutation_can_wait() {
    for (on, config) in configs(|it| it.refutes_at_once = false) {
        let mut stage = Stage::new(&config, 9);
        let suspicion = [member(0, 0, State::Suspect)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &suspicion), Ok(()));
        assert_eq!(stage.node.incarnation(), 1);
        let said = stage.said();
        assert_eq!(said.len(), if on { config.indirect_probes } else { 0 });
        let answer = stage.ask(2, Message::Ping { number: 1 });
        assert_eq!(answer[0].members, [member(0, 1, State::Alive)]);
    }
}

/// Runs eight members through packet loss and a stall, and returns the events and counters of each.
fn hardship(config: &Config) -> (Vec<Vec<Event<support::Id>>>, Vec<Stats>) {
    let mut network = formed(8, config, 3, id);
    network.set_link(Link {
        loss_per_million: 300_000,
        ..Link::default()
    });
    network.pause(&addr(4));
    network.run_for(seconds(10));
    network.resume(&addr(4));
    network.run_for(seconds(60));
    let told = (0..8).map(|n| events(&mut network, n)).collect();
    let counted = network.machines().map(|(_, it)| it.stats()).collect();
    (told, counted)
}

#[test]
#[expect(deprecated, reason = "programs that name these must compile")]
fn deprecated_settings_change_nothing() {
    for config in on_both_wires(&Config::lan()) {
        let all = config.with(|it| {
            it.detector.tasks_hang = true;
            it.detector.late_answers = true;
            it.detector.own_question = true;
            it.detector.repeat_suspicions = true;
            it.detector.tell_suspects = true;
            it.detector.measured_rtt = true;
            it.detector.stalls = true;
        });
        let (told, counted) = hardship(&all.expect("valid"));
        for it in &counted {
            let sums = [it.suspects_asked, it.suspicions_repeated, it.stalls];
            assert_eq!(sums, [0; 3]);
        }
        assert!(told.iter().any(|events| !events.is_empty()));
        assert_eq!((told, counted), hardship(&config));
    }
}
