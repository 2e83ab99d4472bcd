//! Member lists that the application exchanges over a side channel, as `Foca::merge` advises.

use crate::support;

use foca_core::{Config, Event, Member, State};
use foca_sim_network::cluster::views_complete;
use support::random::SplitMix64;
use support::{Cluster, Id, Node, addr, announce, events, form_cluster, id, seconds};

type Push = fn(&Node) -> Vec<Member<Id>>;

fn alive(node: &Node) -> Vec<Member<Id>> {
    let records = node.members().filter(|it| it.state == State::Alive);
    records.copied().collect()
}

/// Runs for 30 s, in which each member exchanges lists with a random peer.
fn exchange_lists(network: &mut Cluster, push: Push, random: &mut SplitMix64) {
    for a in 0..10 {
        let b = (a + 1 + random.below(9) as u16) % 10;
        let list = |n| push(network.machine(&addr(n)).expect("a member"));
        for (to, from, pushed) in [(a, b, list(b)), (b, a, list(a))] {
            network.with(&addr(to), |node, now| node.merge(now, pushed));
            announce(network, to, from);
        }
        network.run_for(seconds(3));
    }
}

/// Splits ten members in half, while the side channel stays up. Returns the Downs between members
/// of one half, and whether the cluster heals.
fn split(config: &Config, push: Push, seed: u64) -> (usize, bool) {
    let mut network = form_cluster(10, config, seed, id);
    let mut random = SplitMix64::new(seed);
    network.partition(|from, to| (*from < addr(5)) != (*to < addr(5)));
    (0..4).for_each(|_| exchange_lists(&mut network, push, &mut random));
    network.heal();
    let has_healed = (0..50).any(|_| {
        exchange_lists(&mut network, push, &mut random);
        views_complete(&network)
    });

    let mut downs = 0;
    for n in 0..10 {
        for event in events(&mut network, n) {
            if let Event::MemberDown(id) = event {
                downs += usize::from((id.addr < addr(5)) == (n < 5));
            }
        }
    }
    (downs, has_healed)
}

#[test]
fn alive_records_down_no_healthy_member() {
    for seed in 0..10 {
        assert_eq!(split(&Config::lan(), alive, seed), (0, true), "seed {seed}");
    }
}

#[test]
fn whole_lists_down_healthy_members() {
    let all: Push = |node| node.all_members().copied().collect();
    assert!((0..10).any(|seed| split(&Config::lan(), all, seed).0 > 0));
}

/// `simple` has no other way to reconnect two groups.
#[test]
fn announce_heals_the_partition() {
    for seed in 0..3 {
        assert!(split(&Config::simple(), alive, seed).1, "seed {seed}");
    }
}
