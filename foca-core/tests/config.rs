//! Configuration: validation, presets and changes at run time.

use crate::support;

use std::net::SocketAddr;
use std::time::Duration;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{
    Config, ConfigError, Decay, Foca, Instant, Member, Message, Periodic, Rules, Settings, Setup,
    State, Timer, Wire,
};
use support::fixture::{Fixture, receivers};
use support::{
    Id, Policy, addr, id, member, millis, on_both_wires, salted, seconds, transmits,
    without_local_health,
};

/// Only guards against an endless loop, so it allows for a very busy machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(600);

fn configs() -> [Config; 2] {
    on_both_wires(&without_local_health(&Config::simple()))
}

const fn is_ping(message: &Message<Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

/// Rule: TIME-3
#[test]
fn every_period_can_change_at_run_time() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 3);
        fixture.advance_acking(seconds(10));
        let changed = config
            .with(|settings| {
                settings.probe_period = millis(300);
                settings.probe_rtt = millis(100);
                settings.suspicion = millis(700).into();
                settings.periodic_gossip = Some(Periodic {
                    every: millis(50),
                    members: 1,
                });
            })
            .expect("valid config");
        assert_eq!(
            fixture.node.set_config(fixture.now, changed.clone()),
            Ok(())
        );
        assert_eq!(*fixture.node.config(), changed);
        fixture.advance_acking(config.probe_period);
        let sent = fixture.advance_acking(seconds(3));
        assert_eq!(receivers(&sent, is_ping).len(), 10);
        let (silent, _) = fixture.next_probe();
        fixture.advance(millis(300));
        for _ in 0..7 {
            assert_eq!(fixture.state(silent), Some(State::Suspect));
            // A node that receives nothing postpones its verdicts (SUS-7).
            fixture.exchange(silent % 3 + 1, Message::Gossip);
            fixture.advance(millis(100));
        }
        assert_eq!(fixture.state(silent), Some(State::Down));
    }
}

/// Returns the time at which an unresponsive member is declared down if `change` is applied while
/// it is suspect.
fn down_after(change: impl FnOnce(&mut Settings)) -> Instant {
    const SILENT: u16 = 5;
    let config =
        without_local_health(&Config::lan()).with(|settings| settings.detector.check = None);
    let mut fixture = Fixture::new(&config.expect("valid config"), 9);
    let wait_for = |fixture: &mut Fixture, state| {
        while fixture.state(SILENT) != Some(state) {
            fixture.fire_timer();
            let sent = fixture.drain_sent();
            let reachable = sent.iter().filter(|packet| packet.header.dst != id(SILENT));
            reachable.for_each(|ping| fixture.ack_ping(ping));
        }
    };
    wait_for(&mut fixture, State::Suspect);
    let changed = fixture.node.config().with(change).expect("valid config");
    assert_eq!(fixture.node.set_config(fixture.now, changed), Ok(()));
    wait_for(&mut fixture, State::Down);
    fixture.now
}

/// Rule: TIME-3
#[test]
fn running_suspicion_keeps_deadline() {
    let unchanged = down_after(|_| {});
    let without_decay = down_after(|settings| settings.detector.decay = None);
    assert_eq!(without_decay, unchanged);
    // Longer than the gap between two acks, because a node that receives nothing for a whole
    // suspicion timeout defers its `Down` declarations.
    let shorter = down_after(|settings| settings.suspicion = seconds(3).into());
    assert_eq!(shorter, unchanged);
    let flat = down_after(|settings| {
        settings.detector.decay = settings
            .detector
            .decay
            .map(|decay| Decay { factor: 1, ..decay });
    });
    assert_eq!(flat, unchanged);
}

/// Rule: TIME-3
#[test]
fn shorter_probe_period_applies_immediately() {
    for config in configs() {
        let long = config.with(|settings| settings.probe_period = seconds(3_600));
        let mut fixture = Fixture::new(&long.expect("valid config"), 3);
        fixture.next_probe();
        fixture.advance_acking(seconds(60));
        assert_eq!(fixture.node.set_config(fixture.now, config.clone()), Ok(()));
        let sent = fixture.advance_acking(config.probe_period * 3);
        assert!(receivers(&sent, is_ping).len() >= 2, "{sent:?}");
    }
}

/// A datagram size too small for the local identity is rejected and leaves the node unchanged.
/// Rule: TIME-3
#[test]
fn datagram_size_must_fit_identity() {
    let local: SocketAddr = "[2001:db8::1]:60000".parse().expect("valid address");
    for config in configs() {
        let setup = |config: Config| Setup {
            identity: local,
            config,
            codec: PostcardCodec,
            broadcasts: Policy::default(),
            envelope: Box::new(CheckedEnvelope::default()),
            seed: salted(1),
        };
        let tiny = config
            .with(|settings| settings.datagram_bytes_max = 64)
            .expect("valid config");
        let rejected = Foca::new(setup(tiny.clone()), Instant::ZERO).err();
        assert_eq!(rejected, Some(ConfigError::DatagramTooSmallForIdentity));

        let mut node = Foca::new(setup(config.clone()), Instant::ZERO).expect("fits a datagram");
        node.restore(Instant::ZERO, [Member::alive(addr(1))]);
        let before = (node.poll_timeout(), node.stats());
        let rejected = node.set_config(Instant::ZERO, tiny);
        assert_eq!(rejected, Err(ConfigError::DatagramTooSmallForIdentity));
        assert_eq!(*node.config(), config);
        assert_eq!((node.poll_timeout(), node.stats()), before);
    }
}

/// The smallest accepted datagram size fits every message type plus one membership update.
/// Rule: TIME-3
#[test]
fn accepted_size_fits_every_message() {
    let ids: Vec<SocketAddr> = (1..=5)
        .map(|n| SocketAddr::from(([0x2001, 0xdb8, 0, 0, 0, 0, 0, n], 60_000)))
        .collect();
    for config in configs() {
        let accepted = (64..200).find_map(|bytes_max| {
            let config = config.with(|settings| {
                settings.datagram_bytes_max = bytes_max;
                settings.transmissions = 255.into();
            });
            let setup = Setup {
                identity: ids[0],
                config: config.ok()?,
                codec: PostcardCodec,
                broadcasts: Policy::default(),
                envelope: Box::new(CheckedEnvelope::default()),
                seed: salted(1),
            };
            Foca::new(setup, Instant::ZERO).ok()
        });
        let mut node = accepted.expect("some size is accepted");
        node.merge(Instant::ZERO, ids[1..].iter().copied().map(Member::alive));
        for _ in 0..40 {
            let now = node.poll_timeout().expect("timer is armed");
            node.handle_timeout(now);
            for (_, bytes) in transmits(&mut node, now) {
                assert!(bytes.len() <= node.config().datagram_bytes_max);
            }
        }
        let stats = node.stats();
        assert_eq!(stats.unsendable, 0, "{:?}", node.config().wire);
        assert!(stats.probes_failed >= 4);
        assert!(node.members().all(|member| member.state == State::Suspect));
    }
}

/// The maximum datagram size can change while datagrams are queued.
/// Rule: TIME-3
#[test]
fn datagram_size_can_change() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 9);
        fixture
            .node
            .merge(fixture.now, (20..250).map(|n| Member::alive(id(n))));
        for n in 1..=9 {
            assert_eq!(fixture.deliver(n, Message::Ping { number: 1 }), Ok(()));
        }
        for bytes_max in [1_400, 80, 65_507, 100, 1_232] {
            let changed = config.with(|settings| settings.datagram_bytes_max = bytes_max);
            let result = fixture
                .node
                .set_config(fixture.now, changed.expect("valid config"));
            assert_eq!(result, Ok(()));
            let mut out = vec![0; 65_507];
            let transmit = fixture.node.poll_transmit(fixture.now, &mut out);
            let len = transmit.map(|transmit| transmit.len).expect("an Ack");
            assert!(len <= bytes_max);
        }
        assert_eq!(fixture.drain_sent().len(), 4);
    }
}

/// Rule: TIME-3
#[test]
fn wire_can_change_at_run_time() {
    let [native, foca2] = configs();
    let mut fixture = Fixture::new(&foca2, 3);
    assert_eq!(fixture.exchange(1, Message::Ping { number: 1 }).len(), 1);
    assert_eq!(fixture.node.set_config(fixture.now, native), Ok(()));
    assert_eq!(fixture.wire(), Wire::Native);
    assert_eq!(fixture.exchange(1, Message::Ping { number: 1 }).len(), 1);
    assert_eq!(fixture.node.config().rules, Rules::Native);
}

/// `Rules::Native` requires `Wire::Native`, whereas `Rules::Foca2` works with either wire format.
/// Rule: TIME-3
#[test]
fn native_rules_need_native_wire() {
    let foca2_rules = Config::simple().with(|settings| settings.rules = Rules::Foca2);
    assert!(foca2_rules.is_ok());
    let rejected = Config::simple().with(|settings| settings.wire = Wire::Foca2);
    assert_eq!(rejected, Err(ConfigError::Rules));
}

/// The presets use memberlist's formula for `transmissions` and the `foca` crate's for `suspicion`.
/// Rule: TIME-4
#[test]
fn presets_follow_published_formulas() {
    // memberlist: 4 * ceil(log10(n + 1)), here rounded up after the multiplication.
    for (members, transmissions) in [(1, 4), (9, 4), (10, 5), (99, 8), (100, 9), (9_999, 16)] {
        for config in [Config::lan(), Config::wan(), Config::local()] {
            assert_eq!(config.transmissions.at(members), transmissions, "{members}");
        }
    }
    // foca: max(1, log10 n) * 4 s on a LAN, and max(1, log10 n) * 6 * 5 s on a WAN.
    for (members, lan_ms, wan_ms) in [
        (1, 4_000, 30_000),
        (10, 4_000, 30_000),
        (50, 6_795, 50_969),
        (1_000, 12_000, 90_000),
    ] {
        let close = |config: Config, expected_ms: u64| {
            let suspicion = config.suspicion.at(members);
            suspicion.abs_diff(millis(expected_ms)) <= millis(1)
        };
        assert!(close(Config::lan(), lan_ms), "{members}");
        assert!(close(Config::wan(), wan_ms), "{members}");
    }
}

/// Rule: TIME-5
#[test]
fn simultaneous_timers_have_fixed_order() {
    let order = [
        Timer::Probe,
        Timer::Gossip,
        Timer::Announce,
        Timer::AnnounceToDown,
        Timer::Lonely,
        Timer::Member,
    ];
    assert!(order.is_sorted());
    // A probe ends at the same instant as the suspicion of another member.
    for config in configs() {
        let mut fixture = Fixture::new(&config, 2);
        let (silent, _) = fixture.next_probe();
        fixture.step();
        let end = fixture.node.poll_timeout().expect("probe deadline");
        fixture.now = end;
        let early = config.with(|settings| settings.suspicion = Duration::from_micros(1).into());
        assert_eq!(
            fixture.node.set_config(end, early.expect("valid config")),
            Ok(())
        );
        let suspected = [member(3 - silent, 0, State::Suspect)];
        fixture.node.merge(Instant::ZERO, suspected);
        assert_eq!(fixture.node.next_timer(), Some((end, Timer::Probe)));
    }
}

/// No valid configuration causes an overflow or a busy loop.
/// Rule: TIME-3
#[test]
fn extreme_settings_are_harmless() {
    type Change = fn(&mut Settings, Duration);
    let durations: [Change; 11] = [
        |settings, extreme| settings.probe_period = extreme,
        |settings, extreme| settings.probe_rtt = extreme,
        |settings, extreme| settings.suspicion = extreme.into(),
        |settings, extreme| settings.suspicion.per_decade = extreme,
        |settings, extreme| settings.reconciliation = Some(extreme.into()),
        |settings, extreme| settings.forget_after = Some(extreme),
        |settings, extreme| settings.lonely_retry_max = extreme,
        |settings, extreme| {
            (settings.lonely_retry_min, settings.lonely_retry_max) = (extreme, extreme)
        },
        |settings, extreme| settings.periodic_gossip = Some(task(extreme)),
        |settings, extreme| settings.periodic_announce = Some(task(extreme)),
        |settings, extreme| settings.periodic_announce_to_down = Some(task(extreme)),
    ];
    let extremes = [
        Duration::ZERO,
        Duration::from_nanos(1),
        Duration::from_nanos(999),
        Duration::from_micros(1),
        Duration::from_secs(u64::MAX / 2),
        Duration::MAX,
    ];
    for config in on_both_wires(&Config::lan()) {
        for change in durations {
            for extreme in extremes {
                if let Ok(config) = config.with(|settings| change(settings, extreme)) {
                    assert_terminates(config);
                }
            }
        }
        let greedy = config.with(|settings| {
            settings.periodic_announce_to_down = Some(Periodic {
                every: millis(10),
                members: usize::MAX,
            });
            settings.periodic_gossip = settings.periodic_announce_to_down;
        });
        assert_terminates(greedy.expect("valid config"));
    }
}

const fn task(every: Duration) -> Periodic {
    Periodic { every, members: 2 }
}

/// Asserts that a node gets through probing, suspicion, isolation and rejoining without hanging.
fn assert_terminates(config: Config) {
    let (done, wait) = std::sync::mpsc::channel();
    let settings = config.clone();
    let worker = std::thread::spawn(move || {
        let mut fixture = Fixture::new(&config, 3);
        for round in 0..4 {
            let state = [State::Down, State::Suspect, State::Alive, State::Down][round];
            let updates = (1..=3).map(|n| member(n, round as u32, state));
            fixture.node.merge(fixture.now, updates);
            for _ in 0..15 {
                if fixture.node.poll_timeout().is_some() {
                    fixture.step();
                }
            }
        }
        done.send(()).expect("receiver is alive");
    });
    let result = wait.recv_timeout(HANG_TIMEOUT);
    assert_eq!(result, Ok(()), "{settings:?}");
    worker.join().expect("node thread panicked");
}

/// Rule: TIME-1
#[test]
fn timeout_at_max_instant_returns() {
    for config in on_both_wires(&Config::lan()) {
        let (done, wait) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let mut fixture = Fixture::new(&config, 3);
            fixture.node.handle_timeout(Instant::MAX);
            done.send(()).expect("receiver is alive");
        });
        assert_eq!(wait.recv_timeout(HANG_TIMEOUT), Ok(()));
    }
}
