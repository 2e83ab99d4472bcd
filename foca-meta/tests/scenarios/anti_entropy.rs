//! Members that join later or were cut off learn all metadata and recent events.

use foca_core::Config;
use foca_meta::MetaSettings;

use crate::support::{Host, addr, all_show, cluster, join, millis, seconds, set, value};

/// Rule: META-4
#[test]
fn newcomer_learns_everything_at_once() {
    let mut network = cluster(200, 1);
    network.run_for(seconds(300));
    let now = network.now();
    join(&mut network, Host::new(999, 1, now), 0);
    network.run_for(millis(500));
    let shown = network.machine(&addr(999)).expect("a member").shown();
    assert_eq!(shown.len(), 200);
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
    assert_eq!(host.shown().len(), 20, "the others are down");
    network.heal();
    let caught_up = network.run_until_condition(network.now() + seconds(60), |network| {
        (0..40).all(|n| all_show(network, n, Some(&value(n, 1))))
    });
    assert!(caught_up);
}

/// Rule: META-5
#[test]
fn members_without_metadata_are_not_asked_for_ever() {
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

/// A value that is not told, because its member is not known yet, is asked for.
///
/// Rule: META-5
#[test]
fn value_of_a_newcomer_is_known_soon_after_it() {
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
        let knowing = hosts().filter(|host| host.get(n) == Some(&value(n, 0)));
        // This member as well.
        let (listing, knowing) = (listing.count() + 1, knowing.count());
        assert!(listing - knowing <= 5, "{n}: {knowing} of {listing}");
    }
}
