//! Recovery after one node was cut off, which must not disturb the rest of the cluster.

use crate::support;

use std::net::SocketAddr;
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Codec, Config, Event, Identity, Rules, State, Status};
use foca_sim_network::cluster::views_complete;
use support::{Cluster, addr, events, form_cluster, id, on_both_wires, repeats, seconds, state};

/// The node that is cut off.
const LOST: u16 = 3;

/// The deadline for all member lists to be complete after the partition heals.
const HEALED_WITHIN: Duration = Duration::from_secs(120);

/// Cuts off `LOST` for `duration`, and returns the cluster once all member lists are complete
/// again.
fn cut_off_for<I>(
    duration: Duration,
    members: u16,
    config: &Config,
    seed: u64,
    name: fn(u16) -> I,
) -> Cluster<I>
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    let mut network = form_cluster(members, config, seed, name);
    network.partition(|from, to| (*from == addr(LOST)) != (*to == addr(LOST)));
    network.run_for(duration);
    network.heal();
    let deadline = network.now() + HEALED_WITHIN;
    let healed = network.run_until_condition(deadline, views_complete);
    assert!(
        healed,
        "{members} members cut off for {duration:?} under {:?}, seed {seed}",
        config.rules
    );
    network
}

/// Asserts that no node other than `LOST` changed its identity or was declared down, up to a minute
/// after healing.
fn assert_peers_undisturbed<I>(mut network: Cluster<I>, members: u16, name: fn(u16) -> I)
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    network.run_for(seconds(60));
    assert!(views_complete(&network));
    for n in (0..members).filter(|n| *n != LOST) {
        let node = network.machine(&addr(n)).expect("node exists");
        assert_eq!(*node.identity(), name(n), "identity changed");
        for event in events(&mut network, n) {
            assert!(!matches!(event, Event::Alone | Event::Defunct), "{n}");
            if let Some(about) = event_subject(&event) {
                assert_eq!(*about.addr(), addr(LOST), "{n}: {event:?}");
            }
        }
    }
}

/// Returns the subject of an up, down or rename event.
fn event_subject<I>(event: &Event<I>) -> Option<&I> {
    if let Event::MemberDown(id) | Event::MemberUp(id) | Event::Renamed { from: id, .. } = event {
        Some(id)
    } else {
        None
    }
}

/// A node that was cut off for three minutes rejoins within two, and no other node is declared
/// down.
/// Rule: SUS-5
#[test]
fn long_isolation_does_not_disrupt_peers() {
    for config in on_both_wires(&Config::lan()) {
        for seed in 0..repeats(6).into() {
            let network = cut_off_for(seconds(180), 16, &config, seed, id);
            assert_peers_undisturbed(network, 16, id);
        }
    }
    for config in on_both_wires(&Config::lan()) {
        for seed in 0..repeats(2).into() {
            let network = cut_off_for(seconds(180), 64, &config, seed, id);
            assert_peers_undisturbed(network, 64, id);
        }
    }
}

/// A node that was cut off long enough to declare some peers down, but not all, does not disrupt
/// them on its return.
/// Rule: SUS-5
#[test]
fn short_isolation_does_not_disrupt_peers() {
    for config in on_both_wires(&Config::lan()) {
        for seed in 0..4 {
            let network = cut_off_for(seconds(15), 16, &config, seed, id);
            assert_peers_undisturbed(network, 16, id);
        }
    }
    for config in on_both_wires(&Config::lan()) {
        for cut_off_seconds in [30, 60] {
            let network = cut_off_for(seconds(cut_off_seconds), 64, &config, 1, id);
            assert_peers_undisturbed(network, 64, id);
        }
    }
}

/// No node with a non-renewable identity becomes defunct when one node is cut off.
/// Rule: SUS-5
#[test]
fn isolation_leaves_no_node_defunct() {
    for config in on_both_wires(&Config::lan()) {
        for cut_off_seconds in [15, 180] {
            let network = cut_off_for(seconds(cut_off_seconds), 16, &config, 1, addr);
            assert_peers_undisturbed(network, 16, addr);
        }
    }
}

/// A node that was cut off returns at a higher incarnation under `Rules::Native`, and as a later
/// generation under `Rules::Foca2`.
/// Rule: SUS-5
#[test]
fn rejoin_mechanism_depends_on_rules() {
    for config in on_both_wires(&Config::lan()) {
        let network = cut_off_for(seconds(180), 16, &config, 3, id);
        let lost = network.machine(&addr(LOST)).expect("node exists");
        let generation = lost.identity().generation;
        let incarnation = lost.incarnation();
        match config.rules {
            Rules::Native => assert!(generation == 0 && incarnation > 0),
            Rules::Foca2 => assert!(generation == 1),
        }
        assert_eq!(lost.status(), Status::Joined);
        assert_eq!(state(&network, 0, LOST), Some(State::Alive));
    }
}
