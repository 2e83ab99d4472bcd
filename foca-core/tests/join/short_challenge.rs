//! The handshake with a seed whose identity is too long for the anti-amplification limit.

use crate::support;

use foca_core::{Config, Identity as _, Instant, JoinSignal, Member, Message, State, Wire};
use support::wire::{Packet, exchange, packet, sent};
use support::{Node, VarLenId};
use support::{addr, at, node, transmits};

type Peer = Node<VarLenId>;

const NOW: Instant = Instant::ZERO;
const LONG: usize = 250;

/// Its generation is that of a placeholder, so only the name tells them apart.
fn id(n: u16, name_bytes: usize) -> VarLenId {
    VarLenId {
        name: "x".repeat(name_bytes),
        ..VarLenId::placeholder(&addr(n))
    }
}

fn seed_and_joiner(config: &Config, seed_bytes: usize) -> [Peer; 2] {
    [(0, seed_bytes), (1, 1)].map(|(n, bytes)| node(id(n, bytes), config.clone(), n.into()))
}

fn only(mut packets: Vec<(std::net::SocketAddr, Packet<VarLenId>)>) -> Packet<VarLenId> {
    assert_eq!(packets.len(), 1, "{packets:?}");
    packets.remove(0).1
}

/// Returns the joiner's first `Announce`, and the seed's reply.
fn start(seed: &mut Peer, joiner: &mut Peer) -> [Packet<VarLenId>; 2] {
    joiner.announce(NOW, &addr(0)).expect("another address");
    let request = only(sent(joiner, NOW));
    let reply = only(exchange(seed, NOW, &request));
    [request, reply]
}

/// Delivers datagrams until both nodes are silent. Each takes a probe period, so that no rate limit
/// ends the exchange.
fn run_until_silent(seed: &mut Peer, joiner: &mut Peer) {
    let mut nodes = [joiner, seed];
    for now in (0..20).map(at) {
        let datagrams = transmits(nodes[0], now);
        if datagrams.is_empty() {
            return;
        }
        for (_, datagram) in datagrams {
            let _ = nodes[1].handle_datagram(now, &datagram);
        }
        nodes.reverse();
    }
    panic!("the exchange does not end");
}

const RECORDS: [Option<State>; 5] = [
    None,
    Some(State::Alive),
    Some(State::Suspect),
    Some(State::Down),
    Some(State::Left),
];

fn remember(node: &mut Peer, peer: &Peer, state: Option<State>) {
    let record = |state| Member {
        state,
        ..Member::alive(peer.identity().clone())
    };
    node.restore(NOW, state.map(record));
}

fn lists(node: &Peer, peer: &Peer) -> bool {
    node.members().map(|it| &it.id).eq([peer.identity()])
}

/// Rule: ADDR-2, ADDR-14
#[test]
fn placeholder_is_used_only_beyond_the_limit() {
    for seed_bytes in 1..=LONG {
        let [mut seed, mut joiner] = seed_and_joiner(&Config::lan(), seed_bytes);
        let [request, reply] = start(&mut seed, &mut joiner);
        let limit = 3 * request.bytes(Wire::Native).len();
        assert!(reply.bytes(Wire::Native).len() <= limit);

        let mut full = reply.clone();
        full.header.src = id(0, seed_bytes);
        assert_eq!(reply == full, full.bytes(Wire::Native).len() <= limit);
        assert_eq!(seed.all_members().count(), 0);

        joiner.announce(NOW, &addr(0)).expect("another address");
        run_until_silent(&mut seed, &mut joiner);
        assert!(
            lists(&seed, &joiner) && lists(&joiner, &seed),
            "{seed_bytes}"
        );
        assert_eq!(seed.stats().unsendable, 0);
    }
}

/// Rule: ADDR-14
#[test]
fn member_returns_whatever_the_seed_remembers() {
    for record in RECORDS {
        let [mut seed, mut joiner] = seed_and_joiner(&Config::lan(), LONG);
        remember(&mut seed, &joiner, record);
        joiner.announce(NOW, &addr(0)).expect("another address");
        run_until_silent(&mut seed, &mut joiner);
        assert!(lists(&seed, &joiner) && lists(&joiner, &seed), "{record:?}");
    }
}

/// Rule: ADDR-14
#[test]
fn repeated_stale_or_forged_challenge_verifies_nobody() {
    for record in RECORDS {
        let [mut seed, mut joiner] = seed_and_joiner(&Config::lan(), LONG);
        remember(&mut joiner, &seed, record);
        let before: Vec<_> = joiner.all_members().cloned().collect();

        let [_, real] = start(&mut seed, &mut joiner);
        let (mut guessed, mut moved) = (real.clone(), real.clone());
        guessed.header.message = Message::Challenge { echo: 1, cookie: 1 };
        moved.header.src = id(2, 0);
        for (second, challenge, is_valid) in [
            (0, &guessed, false),
            (0, &moved, false),
            (0, &real, true),
            (119, &real, true),
            (120, &real, false),
        ] {
            let replies = exchange(&mut joiner, at(second), challenge);
            assert!(record.is_some() || replies.len() == usize::from(is_valid));
            assert!(joiner.all_members().eq(&before), "{record:?}");
        }

        // A verified member would get the member list.
        let announce = Message::Announce { nonce: 1, proof: 0 };
        let request = packet(id(0, LONG), id(1, 0), announce);
        let reply = only(exchange(&mut joiner, at(130), &request));
        assert!(!matches!(reply.header.message, Message::Feed { .. }));
    }
}

/// Behind a load balancer, each cookie reaches a process that did not issue it.
/// Rule: ADDR-14
#[test]
fn rejected_cookie_gets_no_second_challenge() {
    for record in RECORDS {
        let [mut seed, mut joiner] = seed_and_joiner(&Config::lan(), LONG);
        let [_, challenge] = start(&mut seed, &mut joiner);
        let request = only(exchange(&mut joiner, NOW, &challenge));

        let mut twin = node(id(0, LONG), Config::lan(), 99);
        remember(&mut twin, &joiner, record);
        assert_eq!(exchange(&mut twin, NOW, &request), []);
        assert_eq!(twin.stats().unsendable, 1);
    }
}

/// Rule: ADDR-14
#[test]
fn no_pair_of_records_causes_an_endless_exchange() {
    let talks = Config::lan().with(|settings| settings.detector.talks_to_the_down = true);
    for config in [Config::lan(), Config::simple(), talks.expect("valid")] {
        for (of_joiner, of_seed) in RECORDS.into_iter().flat_map(|a| RECORDS.map(|b| (a, b))) {
            let [mut seed, mut joiner] = seed_and_joiner(&config, LONG);
            remember(&mut seed, &joiner, of_joiner);
            remember(&mut joiner, &seed, of_seed);
            joiner.announce(NOW, &addr(0)).expect("another address");
            run_until_silent(&mut seed, &mut joiner);
            assert!(joiner.all_members().all(|it| it.id == id(0, LONG)));
        }
    }
}

/// Rule: ADDR-14, JOIN-9
#[test]
fn redirect_comes_from_the_placeholder_only_beyond_the_limit() {
    for (seed_bytes, sender_bytes) in [(60, 60), (LONG, 0)] {
        let [mut seed, mut joiner] = seed_and_joiner(&Config::lan(), seed_bytes);
        seed.enable_join_signals();
        joiner.enable_join_signals();
        joiner.announce(NOW, &addr(50)).expect("another address");
        run_until_silent(&mut seed, &mut joiner);

        let Some(JoinSignal::Redirect { from, nonce }) = joiner.take_join_signal() else {
            panic!("expected a redirect");
        };
        assert_eq!(from, id(0, sender_bytes));
        assert!(joiner.is_nonce_for(NOW, &addr(50), nonce));
        assert_eq!(joiner.all_members().count(), 0);
    }
}

/// Rule: ADDR-14
#[test]
fn placeholder_must_be_short_and_of_generation_zero() {
    for n in [VarLenId::LONG_PLACEHOLDER, VarLenId::LATE_PLACEHOLDER] {
        let mut seed = node(id(n, LONG), Config::lan(), 0);
        let request = packet(id(1, 1), id(n, 0), Message::Announce { nonce: 1, proof: 0 });
        assert_eq!(exchange(&mut seed, NOW, &request), []);
        assert_eq!(seed.stats().unsendable, 1);
    }
}
