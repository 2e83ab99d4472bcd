//! Bandwidth and latency of metadata in a large cluster.

use foca_core::{Config, Event, Instant};
use foca_core_support::salted;
use foca_meta::MetaSettings;
use foca_sim_network::Network;

use crate::support::{Host, Hosts, insert_converged, join, millis, seconds, set, with_value};

fn value(n: u16, change: u16) -> Vec<u8> {
    let mut value = vec![n as u8; 200];
    value[..2].copy_from_slice(&change.to_be_bytes());
    value
}

fn sent(network: &Hosts) -> u64 {
    network.stats().bytes_sent
}

/// Most of the datagrams are membership traffic.
/// Rule: META-5
#[test]
fn start_of_a_whole_cluster_takes_few_datagrams() {
    const MEMBERS: u16 = 100;
    let mut network = Network::new(salted(1));
    for n in 0..MEMBERS {
        join(&mut network, with_value(n), 0);
    }
    network.run_for(seconds(5));
    let knows_all = |host: &Host| host.visible_metadata().len() == usize::from(MEMBERS);
    assert!(network.machines().all(|(_, host)| knows_all(host)));
    let per_member = network.stats().datagrams_sent / u64::from(MEMBERS);
    assert!(per_member <= 150, "{per_member} datagrams");
}

/// Rule: META-9
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn constant_changes_of_all_stay_within_the_limit() {
    const MEMBERS: u16 = 200;
    let mut network = Network::new(salted(1));
    let mut settings = MetaSettings::default();
    settings.spread_bytes_per_second = 8_192.try_into().expect("positive");
    let host = |n| Host::with(n, 1, &Config::lan(), Some(settings.clone()), Instant::ZERO);
    insert_converged(&mut network, (0..MEMBERS).map(host).collect());
    let mut before = 0;
    for second in 0..60_u16 {
        if second == 20 {
            before = sent(&network);
        }
        for n in 0..MEMBERS {
            set(&mut network, n, &value(n, second));
        }
        network.run_for(seconds(1));
    }
    let per_member = (sent(&network) - before) / 40 / u64::from(MEMBERS);
    assert!(per_member < 8_192 * 5 / 4, "{per_member} bytes per second");
    let suspected = |host: &Host| {
        let suspects = |event: &Event<_>| matches!(event, Event::MemberSuspect(_));
        host.member_events.iter().any(suspects)
    };
    assert!(!network.machines().any(|(_, host)| suspected(host)));
    // After an idle period a change is published immediately.
    network.run_for(seconds(30));
    set(&mut network, 7, b"now");
    network.run_for(millis(1_500));
    let informed = network
        .machines()
        .filter(|(_, host)| host.get(7) == Some(b"now"));
    assert!(informed.count() >= 198);
}
