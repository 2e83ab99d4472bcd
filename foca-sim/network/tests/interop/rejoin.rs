//! Leaves, restarts and rejoins in a mixed cluster.

use foca_core::State;

use crate::support::cluster::{
    Cluster, Configs, MIXED, all_list_as, assert_no_errors, converged, describe, take_events,
};
use crate::support::identity::{Id, addr, id};
use crate::support::peer::MemberEvent;
use crate::support::seconds;

/// The indices of one node of each implementation.
const BOTH: [u8; 2] = [2, 5];

/// Waits until the cluster has converged on the new identity `back`, and checks the events.
fn assert_rejoins(network: &mut Cluster, n: u8, back: Id, active_before: bool) {
    let since = network.now();
    let returned = network.run_until_condition(since + seconds(60), converged);
    assert!(returned, "{}", describe(network));
    network.run_for(seconds(60));
    assert!(converged(network), "{}", describe(network));
    let events = take_events(network);
    for (observer, _) in network.machines().filter(|(at, _)| **at != addr(n)) {
        let observed: Vec<_> = events
            .iter()
            .filter(|(at, _)| at == observer)
            .map(|(_, event)| event)
            .collect();
        let renamed = MemberEvent::Renamed {
            from: id(n),
            to: back,
        };
        let up = MemberEvent::Up(back);
        let expected = if active_before {
            vec![&renamed]
        } else {
            vec![&renamed, &up]
        };
        assert_eq!(observed, expected, "{observer}");
    }
    assert_no_errors(network);
}

#[test]
fn left_member_returns_as_a_later_generation() {
    for seed in 0..5 {
        for n in BOTH {
            let mut network = Configs::steady().formed(&MIXED, seed);
            network.with(&addr(n), |peer, now| peer.leave(now));
            // Shorter than the suspicion timeout, so only the leave notice can mark it down.
            let deadline = network.now() + seconds(3);
            let down = |network: &Cluster| all_list_as(network, addr(n), State::Down);
            assert!(
                network.run_until_condition(deadline, down),
                "{}",
                describe(&network)
            );
            network.run_for(seconds(10));
            let mut events = take_events(&mut network);
            events.retain(|(observer, _)| *observer != addr(n));
            assert_eq!(events.len(), 7, "{events:?}");
            assert!(
                events
                    .iter()
                    .all(|(_, event)| *event == MemberEvent::Down(id(n))),
                "{events:?}"
            );

            let back = Id {
                generation: 1,
                ..id(n)
            };
            network.with(&addr(n), |peer, now| peer.rejoin(now, back));
            assert_rejoins(&mut network, n, back, false);
        }
    }
}

#[test]
fn restart_replaces_the_earlier_generation() {
    for seed in 0..5 {
        for n in BOTH {
            for neighbour in [0, 1] {
                for (absent, held_active) in [(seconds(0), true), (seconds(30), false)] {
                    let mut network = Configs::steady().formed(&MIXED, seed);
                    let implementation =
                        network.remove(&addr(n)).expect("a member").implementation();
                    network.run_for(absent);
                    if !held_active {
                        assert!(all_list_as(&network, addr(n), State::Down));
                        take_events(&mut network);
                    }
                    let back = Id {
                        generation: 7,
                        ..id(n)
                    };
                    network.insert(
                        addr(n),
                        Configs::steady().peer(implementation, back, seed + 500),
                    );
                    network.with(&addr(n), |peer, now| peer.announce(now, addr(neighbour)));
                    assert_rejoins(&mut network, n, back, held_active);
                }
            }
        }
    }
}
