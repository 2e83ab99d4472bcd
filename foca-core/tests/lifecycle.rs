//! End-to-end cluster lifecycle: formation, crash, leave and restart.

use crate::support;

use foca_core::{Config, Event, State, Status};
use foca_sim_network::cluster::views_complete;
use support::{
    addr, announce, at, events, form_cluster, id, node, on_both_wires, seconds, start_cluster,
    state,
};

#[test]
fn cluster_forms_through_one_seed() {
    for config in on_both_wires(&Config::lan()) {
        for seed in 0..10 {
            let mut network = start_cluster(8, &config, seed, id);
            assert!(!views_complete(&network));
            assert!(
                network.run_until_condition(at(60), views_complete),
                "seed {seed}"
            );
            let reported = events(&mut network, 3);
            let ups = reported
                .iter()
                .filter(|event| matches!(event, Event::MemberUp(_)))
                .count();
            assert_eq!((ups, reported.len()), (7, 8), "{reported:?}");
            assert!(reported.contains(&Event::Joined));
        }
    }
}

#[test]
fn crashed_member_is_declared_down() {
    for config in on_both_wires(&Config::lan()) {
        let mut network = form_cluster(8, &config, 1, id);
        network.remove(&addr(5));
        network.run_for(seconds(40));
        for n in (0..8).filter(|n| *n != 5) {
            assert_eq!(state(&network, n, 5), Some(State::Down));
            let reported = events(&mut network, n);
            // The `Down` may arrive before the suspicion.
            let [suspicion @ .., down] = &reported[..] else {
                panic!("no events on node {n}");
            };
            assert_eq!(*down, Event::MemberDown(id(5)));
            assert!(
                matches!(suspicion, [] | [Event::MemberSuspect(_)]),
                "{reported:?}"
            );
        }
    }
}

/// A graceful leave is reported as `MemberLeft` on `Wire::Native` and as `MemberDown` on
/// `Wire::Foca2`.
/// Rule: ID-14
#[test]
fn leave_is_reported_as_left_on_native() {
    for (config, leave_state) in on_both_wires(&Config::lan())
        .into_iter()
        .zip([Event::MemberLeft(id(2)), Event::MemberDown(id(2))])
    {
        let mut network = form_cluster(8, &config, 2, id);
        network.with(&addr(2), |node, now| node.leave(now));
        network.run_for(seconds(4));
        assert_eq!(events(&mut network, 2), [Event::Left]);
        network.remove(&addr(2));
        network.run_for(seconds(30));
        for n in (0..8).filter(|n| *n != 2) {
            assert_eq!(
                events(&mut network, n),
                std::slice::from_ref(&leave_state),
                "{n}"
            );
        }
    }
}

#[test]
fn restart_replaces_earlier_generation() {
    for config in on_both_wires(&Config::lan()) {
        let mut network = form_cluster(5, &config, 3, id);
        network.remove(&addr(4));
        let later = support::Id {
            generation: 7,
            ..id(4)
        };
        network.insert(addr(4), node(later, config.clone(), 99));
        announce(&mut network, 4, 1);
        assert!(network.run_until_condition(at(400), views_complete));
        network.run_for(seconds(30));
        assert!(views_complete(&network));
        for n in 0..4 {
            assert_eq!(
                events(&mut network, n),
                [Event::Renamed {
                    from: id(4),
                    to: later
                }]
            );
        }
    }
}

/// A node whose identity is a plain address can rejoin after a crash and after a leave.
/// Rule: REF-10
#[test]
fn restarted_plain_address_returns() {
    for config in on_both_wires(&Config::lan()) {
        for leaves in [false, true] {
            let mut network = form_cluster(4, &config, 4, addr);
            if leaves {
                network.with(&addr(3), |node, now| node.leave(now));
                network.run_for(seconds(5));
            }
            network.remove(&addr(3));
            network.run_for(seconds(60));
            assert!((0..3).all(|n| state(&network, n, 3).is_some_and(|state| !state.is_active())));
            network.insert(addr(3), node(addr(3), config.clone(), 99));
            announce(&mut network, 3, 0);
            let deadline = network.now() + seconds(60);
            assert!(
                network.run_until_condition(deadline, views_complete),
                "{leaves}"
            );
            network.run_for(seconds(60));
            assert!(views_complete(&network));
            assert_eq!(
                network.machine(&addr(3)).map(|node| node.status()),
                Some(Status::Joined)
            );
        }
    }
}
