//! Memory usage under hostile input.

use crate::support;

use foca_core::{Config, Instant, Member, Message, State, Wire};
use support::anti_entropy::{Entry, FULL_RANGE, alive, body_bytes, tombstone};
use support::counting::{Heap, measure};
use support::random::SplitMix64;
use support::wire::{packet, sealed};
use support::{
    Id, Node, addr, both_wires, id, id_gen, millis, node, on_both_wires, seconds, transmits,
};

fn victim(config: &Config) -> Node {
    let mut node = node(id(0), config.clone(), 3);
    node.restore(Instant::ZERO, (1..4).map(|n| Member::alive(id(n))));
    node
}

fn in_wire(wire: Wire, payload: &[u8]) -> Vec<u8> {
    match wire {
        Wire::Native => sealed(payload),
        Wire::Foca2 => payload.to_vec(),
    }
}

/// Returns one of the victim's three peers. Corrupted datagrams can raise a peer's generation, and
/// the victim then ignores the earlier one.
fn sender(random: &mut SplitMix64, victim: &Node) -> Id {
    let peer = victim.member(&addr(1 + random.below(3) as u16));
    peer.expect("a member").id
}

/// Returns a `Gossip` from a known member with random updates and `changes` corrupted bytes.
fn corrupted(random: &mut SplitMix64, victim: &Node, changes: usize) -> Vec<u8> {
    let wire = victim.config().wire;
    let states = [State::Alive, State::Suspect, State::Down, State::Left];
    let updates: Vec<_> = (0..random.below(40))
        .map(|_| Member {
            id: id_gen(10 + random.below(10_000) as u16, random.below(3) as u16),
            incarnation: random.below(4) as u32,
            state: states[random.below(4)],
        })
        .collect();
    let from = sender(random, victim);
    let mut payload = packet(from, *victim.identity(), Message::Gossip)
        .members(updates)
        .payload(wire);
    for _ in 0..changes {
        let at = random.below(payload.len());
        payload[at] = random.next_u64() as u8;
    }
    in_wire(wire, &payload)
}

/// Returns a nearly full anti-entropy message from a known member with `changes` corrupted bytes.
fn corrupted_anti_entropy(random: &mut SplitMix64, victim: &Node, changes: usize) -> Vec<u8> {
    let echo = 1;
    let nonce = 2;
    let is_request = random.below(2) == 0;
    let message = if is_request {
        Message::Compare { echo, nonce }
    } else {
        Message::Differences { echo, nonce }
    };
    let mut packet = packet(sender(random, victim), *victim.identity(), message);
    let mut records = || {
        let one = |_| match random.below(3) {
            0 => tombstone(id(10 + random.below(10_000) as u16), 1, State::Down, 900),
            _ => alive(id(10 + random.below(10_000) as u16), 1),
        };
        Entry::Members(FULL_RANGE, (0..80).map(one).collect())
    };
    let entries = match (is_request, records(), nonce + changes as u32) {
        (true, _, 2) => vec![Entry::Split(FULL_RANGE); 500],
        (true, _, 3) => vec![Entry::Members(FULL_RANGE, vec![]); 300],
        (false, _, 2) => vec![Entry::Equal; 1_000],
        (false, _, 3) => vec![Entry::Sums(FULL_RANGE, vec![7]); 150],
        (_, records, _) => vec![records],
    };
    packet.comparison = body_bytes(0, (!is_request).then_some(0), &entries);
    let mut payload = packet.payload(Wire::Native);
    for _ in 0..changes {
        let at = random.below(payload.len());
        payload[at] = random.next_u64() as u8;
    }
    sealed(&payload)
}

/// Rule: BOUND-3
#[test]
fn rejected_datagram_allocates_nothing() {
    for config in both_wires() {
        let mut node = victim(&config);
        let mut random = SplitMix64::new(1);
        let mut junk: Vec<Vec<u8>> = (0..2_000)
            .map(|round| {
                let mut bytes = vec![0; random.below(1_300)];
                bytes.fill_with(|| random.next_u64() as u8);
                // Some inputs pass the envelope check, and some the header check too.
                match round % 4 {
                    0 => bytes,
                    3 if config.wire == Wire::Native => {
                        let mut truncated = corrupted_anti_entropy(&mut random, &node, 3);
                        let len = random.below(truncated.len());
                        truncated.truncate(len.max(7));
                        sealed(&truncated[7..])
                    }
                    1 => in_wire(config.wire, &bytes),
                    _ => {
                        let mut truncated = corrupted(&mut random, &node, 3);
                        let len = random.below(truncated.len());
                        truncated.truncate(len);
                        truncated
                    }
                }
            })
            .collect();
        // Drop inputs that happen to be valid. This pass also allocates the reusable decode buffer.
        junk.retain(|datagram| node.handle_datagram(Instant::ZERO, datagram).is_err());
        assert!(junk.len() > 1_900);
        let (_, heap) = measure(|| {
            for datagram in &junk {
                assert!(node.handle_datagram(Instant::ZERO, datagram).is_err());
            }
        });
        let nothing = Heap {
            kept_bytes: 0,
            peak_bytes: 0,
            allocations: 0,
        };
        assert_eq!(heap, nothing, "{:?}", config.wire);
    }
}

/// Handling a datagram allocates at most a small multiple of its length.
/// Rule: BOUND-3
#[test]
fn datagram_allocation_is_bounded() {
    for config in both_wires() {
        let mut random = SplitMix64::new(2);
        for changes in [0, 1, 4, 16] {
            for _ in 0..500 {
                let mut node = victim(&config);
                let datagram = corrupted(&mut random, &node, changes);
                let (_, heap) = measure(|| node.handle_datagram(Instant::ZERO, &datagram));
                // A member takes 12 bytes on the wire and about 200 across the table, index, queue
                // and events, each of which may double when it grows.
                let max = 40 * datagram.len() as isize + 4_096;
                assert!(heap.peak_bytes <= max, "{heap:?} for {}", datagram.len());
            }
        }
    }
}

/// Rule: BOUND-1
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn member_flood_has_bounded_memory() {
    for config in on_both_wires(&Config::local()) {
        let config = config
            .with(|settings| {
                settings.members_max = 500;
                settings.outbox_max = 100;
                settings.events_max = 100;
                // Keep the three senders from being probed, because they would not ack.
                settings.probe_period = seconds(3_600);
            })
            .expect("valid config");
        let mut node = victim(&config);
        let mut random = SplitMix64::new(3);
        let mut now = Instant::ZERO;
        let mut flood = |node: &mut Node, datagrams: usize| {
            for round in 0..datagrams {
                let changes = round % 3;
                let is_anti_entropy = config.wire == Wire::Native && round % 4 == 0;
                let datagram = if is_anti_entropy {
                    corrupted_anti_entropy(&mut random, node, changes)
                } else {
                    corrupted(&mut random, node, changes)
                };
                now = now + millis(1);
                let _ = node.handle_datagram(now, &datagram);
                node.handle_timeout(now);
                if round % 16 == 0 {
                    transmits(node, now);
                }
            }
        };
        let ((), filling) = measure(|| flood(&mut node, 4_000));
        assert_eq!(node.all_members().count(), 500);
        assert!(filling.kept_bytes < 300_000, "{filling:?}");
        let refused = node.stats().members_refused;
        let ((), full) = measure(|| flood(&mut node, 8_000));
        assert!(full.kept_bytes.abs() < 20_000, "{full:?}");
        assert!(node.stats().members_refused > refused + 10_000);
        assert_eq!(node.member(&addr(0)), None);
    }
}

/// Handling and answering an anti-entropy message allocates at most a small multiple of its length.
/// Rule: BOUND-3
#[test]
fn anti_entropy_allocation_is_bounded() {
    let config = Config::lan();
    let mut random = SplitMix64::new(4);
    let mut out = vec![0; 1_400];
    for changes in [0, 1, 4, 16] {
        for _ in 0..500 {
            let mut node = victim(&config);
            let datagram = corrupted_anti_entropy(&mut random, &node, changes);
            assert!(datagram.len() <= config.datagram_bytes_max);
            let (_, heap) = measure(|| {
                let _ = node.handle_datagram(Instant::ZERO, &datagram);
                while node.poll_transmit(Instant::ZERO, &mut out).is_some() {}
            });
            // A record takes 10 bytes on the wire. An empty entry takes one byte there, but about
            // 30 in memory and twice that while the list grows.
            let max = 60 * datagram.len() as isize + 4_096;
            assert!(heap.peak_bytes <= max, "{heap:?} for {}", datagram.len());
        }
    }
}

/// A relay tracks at most `relays_max` pending `PingReq`s, and unsolicited nacks take no memory.
/// Rule: PROBE-11, BOUND-1
#[test]
fn relay_memory_is_bounded() {
    let config =
        Config::simple().with(|settings| (settings.relays_max, settings.replies_max) = (8, 60_000));
    let mut node = victim(&config.expect("valid config"));
    let mut out = [0; 1_400];
    let mut flood = |node: &mut Node, numbers: std::ops::Range<u32>| {
        for number in numbers {
            let target = id(2);
            let origin = id(3);
            for message in [
                Message::PingReq { target, number },
                Message::Nack { origin, number },
            ] {
                let bytes = packet(id(1), id(0), message).bytes(Wire::Native);
                assert_eq!(node.handle_datagram(Instant::ZERO, &bytes), Ok(()));
                while node.poll_transmit(Instant::ZERO, &mut out).is_some() {}
            }
        }
    };
    let ((), first) = measure(|| flood(&mut node, 0..8));
    assert!(first.kept_bytes < 2_000, "{first:?}");
    let ((), more) = measure(|| flood(&mut node, 8..2_000));
    assert_eq!(more.kept_bytes, 0, "{more:?}");
    assert_eq!(node.stats().relays_forgotten, 1_992);
}

/// The steady-state path, a `Ping` and its `Ack` without updates, does not allocate.
/// Rule: BOUND-3
#[test]
fn ping_ack_allocates_nothing() {
    for config in both_wires() {
        let mut node = victim(&config);
        let ping = packet(id(1), id(0), Message::<Id>::Ping { number: 7 }).bytes(config.wire);
        let mut out = [0; 1_400];
        let mut response = |node: &mut Node, now| {
            assert_eq!(node.handle_datagram(now, &ping), Ok(()));
            assert!(node.poll_transmit(now, &mut out).is_some());
        };
        response(&mut node, Instant::ZERO);
        let (_, heap) = measure(|| {
            for second in 1..100 {
                let now = Instant::ZERO + config.probe_period * second;
                response(&mut node, now);
            }
        });
        assert_eq!((heap.allocations, heap.kept_bytes), (0, 0));
    }
}
