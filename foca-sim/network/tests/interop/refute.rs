//! Refutation of suspicions raised by the other implementation.

use foca_core::State;

use crate::support::cluster::{
    Cluster, Configs, assert_no_errors, converged, describe, take_events,
};
use crate::support::identity::{Id, addr, id};
use crate::support::peer::{Implementation, MemberEvent};
use crate::support::seconds;

const SEEDS: u64 = 10;
const SUSPECT: u8 = 0;

/// Forms a cluster of one `suspect` node and three nodes of the other implementation.
fn one_among_others(suspect: Implementation, configs: &Configs, seed: u64) -> Cluster {
    let mut implementations = [suspect.other(); 4];
    implementations[usize::from(SUSPECT)] = suspect;
    configs.formed(&implementations, seed)
}

/// Drops the suspect's datagrams until one second after it is suspected, then waits until all peers
/// list it as alive with a higher incarnation.
fn suspected_and_refuted(network: &mut Cluster) {
    let count_listing = |network: &Cluster, state, incarnation| {
        network
            .machines()
            .filter(|(observer, _)| **observer != addr(SUSPECT))
            .filter_map(|(_, peer)| peer.member(addr(SUSPECT)))
            .filter(|member| member.state == state && member.incarnation >= incarnation)
            .count()
    };
    network.partition(|from, _| *from == addr(SUSPECT));
    let deadline = network.now() + seconds(10);
    let suspected = network.run_until_condition(deadline, |network| {
        count_listing(network, State::Suspect, 0) > 0
    });
    assert!(suspected, "{}", describe(network));
    network.run_for(seconds(1));
    assert_eq!(count_listing(network, State::Alive, 1), 0);
    network.heal();
    let since = network.now();
    let refuted = network.run_until_condition(since + seconds(3), |network| {
        count_listing(network, State::Alive, 1) == 3
    });
    assert!(refuted, "{}", describe(network));
    assert_eq!(
        take_events(network),
        [],
        "a refuted suspicion must cause no event"
    );
}

#[test]
fn published_member_refutes_our_suspicion() {
    for seed in 0..SEEDS {
        let mut configs = Configs::steady();
        // Disable its probes, or it would suspect its peers while cut off.
        configs.published.probe_period = seconds(3_600);
        let mut network = one_among_others(Implementation::Published, &configs, seed);
        suspected_and_refuted(&mut network);
        network.run_for(seconds(60));
        assert!(converged(&network), "{}", describe(&network));
        assert_eq!(take_events(&mut network), [], "seed {seed}");
        assert_no_errors(&network);
    }
}

#[test]
fn our_member_refutes_a_published_suspicion() {
    for seed in 0..SEEDS {
        let mut configs = Configs::steady();
        configs.published.notify_down_members = false;
        let mut network = one_among_others(Implementation::Ours, &configs, seed);
        suspected_and_refuted(&mut network);
        network.run_for(seconds(60));
        assert!(converged(&network), "{}", describe(&network));
        assert_eq!(take_events(&mut network), [], "seed {seed}");
        assert_no_errors(&network);
    }
}

/// The published crate sends `TurnUndead` when a suspicion times out, even if it was refuted. A
/// renewable identity responds by moving to its next generation and stays in the cluster.
#[test]
fn our_member_renews_after_a_late_turn_undead() {
    for seed in 0..SEEDS {
        let mut network = one_among_others(Implementation::Ours, &Configs::steady(), seed);
        suspected_and_refuted(&mut network);
        network.run_for(seconds(60));
        assert!(converged(&network), "{}", describe(&network));
        let events = take_events(&mut network);
        let next = Id {
            generation: 1,
            ..id(SUSPECT)
        };
        let renewals = events
            .iter()
            .filter(|(_, event)| matches!(event, MemberEvent::Renewed(_)));
        assert_eq!(
            renewals.collect::<Vec<_>>(),
            [&(addr(SUSPECT), MemberEvent::Renewed(next))]
        );
        assert!(
            !events
                .iter()
                .any(|(_, event)| matches!(event, MemberEvent::Down(_))),
            "{events:?}"
        );
        assert_no_errors(&network);
    }
}
