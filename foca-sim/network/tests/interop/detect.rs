//! Crash detection across both implementations.

use foca_core::State;

use crate::support::cluster::{
    Cluster, Configs, MIXED, all_list_as, assert_no_errors, converged, describe, take_events,
};
use crate::support::identity::{addr, id};
use crate::support::peer::{Implementation, MemberEvent};
use crate::support::seconds;
use crate::support::suspicion_log::{Accusation, SuspicionLog};

const SEEDS: u64 = 12;

/// Crashes a node, waits until all peers list it as down, and returns the first suspicion.
fn kill(network: &mut Cluster, accusations: &SuspicionLog, victim: u8) -> Accusation {
    let killed = network.now();
    network.remove(&addr(victim)).expect("a member");
    assert_eq!(accusations.first(addr(victim)), None);
    let down = |network: &Cluster| all_list_as(network, addr(victim), State::Down);
    let noticed = network.run_until_condition(killed + seconds(40), down);
    assert!(noticed, "{}", describe(network));
    accusations
        .first(addr(victim))
        .expect("a captured accusation")
}

#[test]
fn crash_is_detected_by_either_implementation() {
    let mut accusers = [Vec::new(), Vec::new()];
    for seed in 0..SEEDS {
        let mut network = Configs::lan().formed(&MIXED, seed);
        let accusations = SuspicionLog::capture(&mut network);
        // Vary the victims so that the seed node is not the only one to crash.
        let pair = (seed % 4) as u8 * 2;
        for (victim, accusers) in [pair, pair + 1].into_iter().zip(&mut accusers) {
            let first = kill(&mut network, &accusations, victim);
            assert_eq!(
                (first.accused, first.state),
                (id(victim), foca::State::Suspect)
            );
            let accuser = network.machine(&first.accuser).expect("alive");
            accusers.push(accuser.implementation());
        }
        assert!(converged(&network), "seed {seed}: {}", describe(&network));
        let events = take_events(&mut network);
        for victim in [pair, pair + 1] {
            let downs = events
                .iter()
                .filter(|(_, event)| *event == MemberEvent::Down(id(victim)));
            assert_eq!(downs.count(), 6, "{events:?}");
        }
        assert_eq!(events.len(), 12, "unexpected Down declarations: {events:?}");
        assert_no_errors(&network);
    }
    for (victim, accusers) in [Implementation::Ours, Implementation::Published]
        .into_iter()
        .zip(accusers)
    {
        let other = accusers
            .iter()
            .filter(|implementation| **implementation == victim.other())
            .count();
        assert!(
            other > 0,
            "{victim:?} is never first accused by the other implementation"
        );
    }
}
