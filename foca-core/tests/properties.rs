//! Property tests for merging member records and for the validity of sent datagrams.

use crate::support;

use std::net::SocketAddr;

use foca_core::{Config, Instant, Member, Periodic, Reject, Rules, State};
use foca_sim_network::{Link, Network};
use proptest::prelude::*;
use support::{
    Cluster, Id, Policy, addr, announce, both_wires, id, id_gen, millis, node, node_with,
    on_both_wires, salted,
};

const STATES: [State; 4] = [State::Alive, State::Suspect, State::Down, State::Left];

/// Generates records from few addresses, generations and incarnations, so that they often conflict.
/// Includes the maximum values.
fn record() -> impl Strategy<Value = Member<Id>> {
    let generations = prop_oneof![4 => 0..3_u16, 1 => Just(u16::MAX)];
    let incarnations = prop_oneof![
        6 => 0..3_u32,
        1 => Just(u32::from(u16::MAX)),
        1 => Just(u32::MAX)
    ];
    (
        1..5_u16,
        generations,
        incarnations,
        prop::sample::select(&STATES),
    )
        .prop_map(|(n, nth, incarnation, state)| Member {
            id: id_gen(n, nth),
            incarnation,
            state,
        })
}

fn records() -> impl Strategy<Value = Vec<Member<Id>>> {
    prop::collection::vec(record(), 0..12)
}

/// Merges `records` into a new node in order and returns its sorted member table.
fn view<'a>(config: &Config, records: impl IntoIterator<Item = &'a Member<Id>>) -> Vec<Member<Id>> {
    let mut node = node(id(0), config.clone(), 1);
    for record in records {
        node.merge(Instant::ZERO, [*record]);
    }
    let mut view: Vec<_> = node.all_members().copied().collect();
    view.sort_by_key(|member| member.id);
    view
}

/// Returns the order-independent part of a member table: everything under `Rules::Native`, and only
/// identity and activity under `Rules::Foca2`.
fn settled(rules: Rules, view: &[Member<Id>]) -> Vec<(Id, u32, u8)> {
    let reduce = |member: &Member<Id>| match rules {
        Rules::Native => (member.id, member.incarnation, member.state as u8),
        Rules::Foca2 => (member.id, 0, u8::from(member.state.is_active())),
    };
    view.iter().map(reduce).collect()
}

/// Returns whether `after` is at least as new as `before` under `rules`.
fn is_not_older(rules: Rules, before: &Member<Id>, after: &Member<Id>) -> bool {
    let rank = |member: &Member<Id>| (member.id.generation, member.incarnation, member.state);
    match rules {
        Rules::Native => rank(after) >= rank(before),
        Rules::Foca2 => {
            let same_generation = after.id == before.id;
            let stays_down = before.state.is_active() || !after.state.is_active();
            // The highest generation cannot renew, so it returns at a higher incarnation.
            let returns = before.id.generation == u16::MAX && rank(after) > rank(before);
            after.id.generation > before.id.generation
                || (same_generation && (stays_down || returns))
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(support::cases(400)))]

    /// Merge order does not affect the member table. `Rules::Foca2` guarantees this only for
    /// identity and activity.
    /// Rule: PRE-5
    #[test]
    fn merging_is_commutative(
        (ordered, shuffled) in records()
            .prop_flat_map(|all| (Just(all.clone()), Just(all).prop_shuffle())),
    ) {
        for config in both_wires() {
            let one = view(&config, &ordered);
            let other = view(&config, &shuffled);
            prop_assert_eq!(settled(config.rules, &one), settled(config.rules, &other));
        }
    }

    /// Rule: PRE-5
    #[test]
    fn merging_is_associative(a in records(), b in records(), c in records()) {
        for config in both_wires() {
            let ab = view(&config, a.iter().chain(&b));
            let bc = view(&config, b.iter().chain(&c));
            let left = view(&config, ab.iter().chain(&c));
            let right = view(&config, a.iter().chain(&bc));
            prop_assert_eq!(settled(config.rules, &left), settled(config.rules, &right));
        }
    }

    /// Rule: PRE-5
    #[test]
    fn merging_is_idempotent(all in records()) {
        for config in both_wires() {
            let once = view(&config, &all);
            let twice = view(&config, all.iter().chain(&all));
            prop_assert_eq!(settled(config.rules, &once), settled(config.rules, &twice));

            let mut node = node(id(0), config.clone(), 1);
            node.merge(Instant::ZERO, once.iter().copied());
            let applied = node.stats().updates_applied;
            node.merge(Instant::ZERO, once.iter().copied());
            prop_assert_eq!(node.stats().updates_applied, applied);
        }
    }

    /// Rule: PRE-5
    #[test]
    fn merging_is_monotonic(known in records(), update in record()) {
        for config in both_wires() {
            let before = view(&config, &known);
            let after = view(&config, known.iter().chain([&update]));
            for old in &before {
                let new = after.iter().find(|member| member.id.addr == old.id.addr).expect("merge keeps every member");
                prop_assert!(is_not_older(config.rules, old, new), "{old:?} became {new:?}");
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Fault {
    Restart(u16),
    Leave(u16),
    Rename(u16),
    Forge(u16, u16),
    CutOff(u16),
    Heal,
    Spread(u16, usize),
    Shrink(u16, usize),
}

fn fault() -> impl Strategy<Value = Fault> {
    let n = || 0..6_u16;
    prop_oneof![
        n().prop_map(Fault::Restart),
        n().prop_map(Fault::Leave),
        n().prop_map(Fault::Rename),
        (n(), n()).prop_map(|(n, other)| Fault::Forge(n, other)),
        n().prop_map(Fault::CutOff),
        Just(Fault::Heal),
        (n(), 1..1_400_usize).prop_map(|(n, bytes)| Fault::Spread(n, bytes)),
        (n(), 64..300_usize).prop_map(|(n, bytes)| Fault::Shrink(n, bytes)),
    ]
}

fn inject(network: &mut Cluster, config: &Config, fault: &Fault, turn: u16) {
    let nth = turn + 1;
    match *fault {
        Fault::Restart(n) => {
            network.remove(&addr(n));
            let seed = u64::from(turn) << 8 | u64::from(n);
            let node = node_with(id_gen(n, nth), config.clone(), Policy::everything(), seed);
            network.insert(addr(n), node);
            announce(network, n, (n + 1) % 6);
        }
        Fault::Leave(n) => {
            network.with(&addr(n), |node, now| node.leave(now));
        }
        Fault::Rename(n) => {
            network.with(&addr(n), |node, now| {
                let _ = node.set_identity(now, id_gen(n, nth));
            });
        }
        Fault::Forge(n, other) => {
            network.with(&addr(n), |node, now| {
                let suspect = Member {
                    state: STATES[usize::from(turn % 4)],
                    ..Member::alive(id_gen(other, turn % 3))
                };
                node.merge(now, [suspect]);
            });
        }
        Fault::CutOff(n) => {
            let cut: SocketAddr = addr(n);
            network.partition(move |from, to| (*from == cut) != (*to == cut));
        }
        Fault::Heal => network.heal(),
        Fault::Spread(n, bytes) => {
            network.with(&addr(n), |node, now| {
                let _ = node.broadcast(now, &vec![7; bytes]);
            });
        }
        Fault::Shrink(n, bytes) => {
            network.with(&addr(n), |node, now| {
                if let Ok(config) = config.with(|settings| settings.datagram_bytes_max = bytes) {
                    let _ = node.set_config(now, config);
                }
            });
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(support::cases(40)))]

    /// Under random faults, every datagram that a node sends can be decoded by its peers.
    /// Rule: 2.2, 3.1
    #[test]
    fn sent_datagrams_are_decodable(
        seed in any::<u64>(),
        faults in prop::collection::vec(fault(), 1..25),
    ) {
        let busy = Config::local().with(|settings| {
            settings.periodic_announce = Some(Periodic { every: millis(500), members: 2 });
        });
        for config in on_both_wires(&busy.expect("valid config")) {
            let rough = Link {
                latency: millis(1)..=millis(80),
                loss_per_million: 150_000,
                duplicate_per_million: 50_000,
                ..Link::default()
            };
            let mut network = Network::new(salted(seed)).with_link(rough);
            for n in 0..6 {
                let node = node_with(id(n), config.clone(), Policy::everything(), seed ^ u64::from(n));
                network.insert(addr(n), node);
            }
            (1..6).for_each(|n| announce(&mut network, n, 0));
            network.run_for(millis(3_000));
            for (turn, fault) in faults.iter().enumerate() {
                inject(&mut network, &config, fault, turn as u16);
                network.run_for(millis(1_500));
            }
            for (at, node) in network.machines() {
                for reject in Reject::all().iter().copied() {
                    // Expected rejections: the recipient has renewed, has stopped, or has lowered
                    // its size limit.
                    let to_be_expected =
                        matches!(reject, Reject::NotForMe | Reject::Stopped | Reject::TooLong);
                    let count = node.stats().datagrams_rejected.of(reject);
                    prop_assert!(count == 0 || to_be_expected, "{at}: {count} {reject}");
                }
            }
        }
    }
}
