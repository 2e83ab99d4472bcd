//! Round-trip time measurement, which only feeds the statistics.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Message};
use support::fixture::{Fixture, receivers};
use support::{id, millis, on_both_wires, seconds, without_local_health};

const RTT: Duration = Duration::from_millis(500);

fn configs() -> [Config; 2] {
    let config = without_local_health(&Config::simple()).with(|settings| {
        settings.probe_period = seconds(1);
        settings.probe_rtt = RTT;
    });
    on_both_wires(&config.expect("valid config"))
}

/// Acks the next `probes` probes, each with a delay of `after`.
fn ack_probes(fixture: &mut Fixture, probes: u32, after: Duration) {
    for _ in 0..probes {
        let (target, number) = fixture.next_probe();
        fixture.advance(after);
        assert!(fixture.exchange(target, Message::Ack { number }).is_empty());
    }
}

#[test]
fn measured_rtt_does_not_change_timeout() {
    for config in configs() {
        for base in [1, 200] {
            let mut fixture = Fixture::new(&config, 9);
            ack_probes(&mut fixture, 9, millis(base));
            let measured = fixture.node.stats().smoothed_rtt;
            assert!(measured.abs_diff(millis(base)) < millis(1));
            fixture.next_probe();
            let sent = fixture.now;
            let ping_reqs = fixture.step();
            let relays = receivers(&ping_reqs, |message| {
                matches!(message, Message::PingReq { .. })
            });
            assert_eq!(relays.len(), config.indirect_probes);
            assert_eq!(fixture.now.duration_since(sent), RTT);
        }
    }
}

#[test]
fn only_first_direct_ack_is_measured() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 9);
        ack_probes(&mut fixture, 9, millis(100));
        let (target, number) = fixture.next_probe();
        let ping_reqs = fixture.step();
        let relays = receivers(&ping_reqs, |message| {
            matches!(message, Message::PingReq { .. })
        });
        fixture.advance(millis(300));
        let origin = id(target);
        fixture.exchange(relays[0], Message::ForwardedAck { origin, number });
        assert_eq!(fixture.node.stats().smoothed_rtt.as_millis(), 100);
        let (target, number) = fixture.next_probe();
        for after in [100, 100, 100] {
            fixture.advance(millis(after));
            fixture.exchange(target, Message::Ack { number });
        }
        assert_eq!(fixture.node.stats().smoothed_rtt.as_millis(), 100);
    }
}
