//! Anti-entropy: catching up after a late join or a partition.

use foca_core::Config;
use foca_core_support::salted;
use foca_meta::MetaSettings;
use foca_sim_network::{Link, Network};

use crate::support::{Host, addr, all_see, cluster, join, millis, seconds, set, value, with_value};

/// Rule: META-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn new_member_learns_all_metadata_quickly() {
    let mut network = cluster(200, 1);
    network.run_for(seconds(300));
    let now = network.now();
    join(&mut network, Host::new(999, 1, now), 0);
    network.run_for(millis(500));
    let visible_metadata = network
        .machine(&addr(999))
        .expect("a member")
        .visible_metadata();
    assert_eq!(visible_metadata.len(), 200);
}

/// Rule: META-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn cold_start_with_loss_ends_soon_after_membership_converges() {
    const MEMBERS: u16 = 60;
    let mut lags = Vec::new();
    for seed in 1..=8 {
        let mut network = Network::new(salted(seed));
        for n in 0..MEMBERS {
            join(&mut network, with_value(n), 0);
        }
        // Nothing here repeats a join request, so loss starts after the handshakes.
        network.run_for(millis(10));
        network.set_link(Link {
            loss_per_million: 100_000,
            ..Link::default()
        });
        let mut time_until = |count: fn(&Host) -> usize| {
            let start = network.now();
            while network
                .machines()
                .any(|(_, host)| count(host) < MEMBERS.into())
            {
                assert!(network.now() < start + seconds(60), "seed {seed}");
                network.run_for(millis(50));
            }
            network.now().duration_since(start)
        };
        time_until(|host| host.foca.members().len() + 1);
        lags.push(time_until(|host| host.visible_metadata().len()));
    }

    // In a rare run, a member learns of many peers only after its rounds have backed off.
    lags.sort_unstable();
    assert!(lags[6] <= seconds(2) && lags[7] <= seconds(10), "{lags:?}");
}

/// Rule: META-4
#[test]
fn both_sides_of_a_partition_catch_up() {
    let mut network = cluster(40, 2);
    network.partition(|from, to| (from < &addr(20)) != (to < &addr(20)));
    network.run_for(seconds(40));
    for n in 0..40 {
        set(&mut network, n, &value(n, 1));
        network.run_for(millis(100));
    }
    let host = network.machine(&addr(3)).expect("a member");
    assert_eq!(host.visible_metadata().len(), 20, "the others are down");
    network.heal();
    let caught_up = network.run_until_condition(network.now() + seconds(60), |network| {
        (0..40).all(|n| all_see(network, n, Some(&value(n, 1))))
    });
    assert!(caught_up);
}

/// Rule: META-4
#[test]
fn one_round_repairs_a_value_whichever_side_starts_it() {
    for starter in [0, 1] {
        let mut network = cluster(2, 1);
        // All gossip about the change is lost.
        network.partition(|_, _| true);
        set(&mut network, 0, &value(0, 1));
        network.run_for(seconds(1));
        network.heal();
        assert!(!all_see(&network, 0, Some(&value(0, 1))));
        network.with(&addr(starter), |host, _| {
            let meta = host.meta.as_mut().expect("enabled");
            assert!(meta.check_sync(&mut host.foca));
        });
        network.run_for(millis(20));
        assert!(all_see(&network, 0, Some(&value(0, 1))), "{starter}");
    }
}

/// Rule: META-5
#[test]
fn pulls_for_members_without_metadata_back_off() {
    let mut network = cluster(10, 3);
    for n in 10..20 {
        let host = Host::with(n, 1, &Config::lan(), None, network.now());
        join(&mut network, host, 0);
    }
    network.run_for(seconds(60));
    let sent = |network: &crate::support::Hosts| {
        let metas = network
            .machines()
            .filter_map(|(_, host)| host.meta.as_ref());
        metas.map(|meta| meta.stats().bytes_sent).sum::<u64>()
    };
    let before = sent(&network);
    network.run_for(seconds(100));
    let per_second = (sent(&network) - before) / 100 / 10;
    assert!(per_second < 30, "{per_second} bytes per second");
    for n in 10..20 {
        let host = network.machine(&addr(n)).expect("a member");
        assert_eq!(host.foca.members().len(), 19);
        assert_eq!(host.foca.stats().datagrams_rejected.total(), 0);
    }
}

/// Rule: META-4
#[test]
fn churn_among_members_without_metadata_does_not_reset_the_backoff() {
    const OBSERVERS: u16 = 10;
    const CHANGES: u16 = 12;
    let without_metadata = |n, now| Host::with(n, 1, &Config::lan(), None, now);
    let rounds = |network: &crate::support::Hosts| {
        let hosts = network.machines();
        let metas = hosts.filter_map(|(_, host)| host.meta.as_ref());
        metas.map(|meta| meta.stats().comparisons).sum::<u64>() / u64::from(OBSERVERS)
    };
    let mut network = cluster(OBSERVERS, 5);
    let host = without_metadata(99, network.now());
    join(&mut network, host, 0);
    network.run_for(seconds(60));

    let start = rounds(&network);
    network.run_for(seconds(10) * CHANGES.into());
    let quiet = rounds(&network) - start;
    for n in 100..100 + CHANGES / 2 {
        let host = without_metadata(n, network.now());
        join(&mut network, host, 0);
        network.run_for(seconds(10));
        network.remove(&addr(n));
        network.run_for(seconds(10));
    }
    // A join is worth one round, in case the new member has a value.
    let churning = rounds(&network) - start - quiet;
    assert!(
        churning <= quiet + u64::from(CHANGES),
        "{churning} rounds, {quiet} when quiet"
    );
}

/// A value that is not gossiped, because its owner is not known yet, is pulled.
///
/// Rule: META-5
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn metadata_of_new_member_arrives_soon_after_its_join() {
    let mut network = cluster(100, 4);
    for n in 100..130 {
        let mut host = Host::with(
            n,
            1,
            &Config::lan(),
            Some(MetaSettings::default()),
            network.now(),
        );
        host.set(network.now(), &value(n, 0));
        join(&mut network, host, n % 100);
        network.run_for(seconds(2));
        let hosts = || network.machines().map(|(_, host)| host);
        let listing = hosts().filter(|host| host.foca.member(&addr(n)).is_some());
        let informed = hosts().filter(|host| host.get(n) == Some(&value(n, 0)));
        // Count the new member itself.
        let listing = listing.count() + 1;
        let informed = informed.count();
        assert!(listing - informed <= 5, "{n}: {informed} of {listing}");
    }
}
