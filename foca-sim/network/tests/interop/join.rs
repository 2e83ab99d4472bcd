//! Formation of a mixed cluster through a seed of either implementation.

use crate::support::cluster::{
    Configs, MIXED, announce_all, assert_no_errors, converged, describe, take_events,
};
use crate::support::identity::{TestIdentity, addr, id};
use crate::support::peer::{Implementation, MemberEvent};
use crate::support::{at, seconds};

/// Forms a cluster through node 0 or 1 and checks that it stays stable.
fn assert_joins<I: TestIdentity>(seed: u64, through: Implementation, name: fn(u8) -> I) {
    let mut network = Configs::lan().unjoined(&MIXED, seed, name);
    let seed_member = MIXED
        .iter()
        .position(|implementation| *implementation == through)
        .expect("both");
    announce_all(&mut network, seed_member as u8);
    assert!(!converged(&network));
    assert!(
        network.run_until_condition(at(60), converged),
        "seed {seed} through {through:?}: {}",
        describe(&network)
    );
    let events = take_events(&mut network);
    let ups = events
        .iter()
        .filter(|(_, event)| matches!(event, MemberEvent::Up(_)));
    assert_eq!((ups.count(), events.len()), (8 * 7, 8 * 7), "{events:?}");
    network.run_for(seconds(60));
    assert!(converged(&network), "{}", describe(&network));
    assert_eq!(
        take_events(&mut network),
        [],
        "seed {seed} through {through:?}"
    );
    assert_no_errors(&network);
}

#[test]
fn mixed_cluster_joins_through_either_implementation() {
    for seed in 0..10 {
        assert_joins(seed, Implementation::Ours, id);
        assert_joins(seed, Implementation::Published, id);
    }
}

#[test]
fn members_that_cannot_renew_join() {
    for seed in 0..10 {
        assert_joins(seed, Implementation::Ours, addr);
        assert_joins(seed, Implementation::Published, addr);
    }
}
