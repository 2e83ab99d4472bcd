//! Round-trip time measurement, which only feeds the statistics.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Message};
use support::fixture::{Stage, receivers};
use support::{confident, id, millis, on_both_wires, seconds};

const RTT: Duration = Duration::from_millis(500);

fn configs() -> [Config; 2] {
    let config = confident(&Config::simple()).with(|it| {
        it.probe_period = seconds(1);
        it.probe_rtt = RTT;
    });
    on_both_wires(&config.expect("valid"))
}

/// Acks the next `probes` probes, each with a delay of `after`.
fn answer(stage: &mut Stage, probes: u32, after: Duration) {
    for _ in 0..probes {
        let (target, number) = stage.next_probe();
        stage.pass(after);
        assert!(stage.ask(target, Message::Ack { number }).is_empty());
    }
}

#[test]
fn measured_rtt_does_not_change_timeout() {
    for config in configs() {
        for usual in [1, 200] {
            let mut stage = Stage::new(&config, 9);
            answer(&mut stage, 9, millis(usual));
            let measured = stage.node.stats().smoothed_rtt;
            assert!(measured.abs_diff(millis(usual)) < millis(1));
            stage.next_probe();
            let sent = stage.now;
            let asked = stage.next();
            let relays = receivers(&asked, |it| matches!(it, Message::PingReq { .. }));
            assert_eq!(relays.len(), config.indirect_probes);
            assert_eq!(stage.now.duration_since(sent), RTT);
        }
    }
}

#[test]
fn only_first_direct_ack_is_measured() {
    for config in configs() {
        let mut stage = Stage::new(&config, 9);
        answer(&mut stage, 9, millis(100));
        let (target, number) = stage.next_probe();
        let asked = stage.next();
        let relays = receivers(&asked, |it| matches!(it, Message::PingReq { .. }));
        stage.pass(millis(300));
        let origin = id(target);
        stage.ask(relays[0], Message::ForwardedAck { origin, number });
        assert_eq!(stage.node.stats().smoothed_rtt.as_millis(), 100);
        let (target, number) = stage.next_probe();
        for after in [100, 100, 100] {
            stage.pass(millis(after));
            stage.ask(target, Message::Ack { number });
        }
        assert_eq!(stage.node.stats().smoothed_rtt.as_millis(), 100);
    }
}
