//! The member list that a joining node receives in a `Feed`.

use crate::support;

use std::collections::BTreeSet;

use foca_codec::PostcardCodec;
use foca_core::{Accept, Codec, Config, Identity, Instant, Member, Message, State, Wire};
use support::wire::{Packet, exchange, next_ping, packet, receive, sent};
use support::{Node, VarLenId, addr, both_wires, id, member, node};

use State::{Alive, Down, Left, Suspect};

/// Creates a node that has verified the address of `peer` through an `Ack`. Also returns the time.
fn with_verified_peer<I: Identity>(local: I, peer: &I, config: &Config) -> (Node<I>, Instant)
where
    PostcardCodec: Codec<I>,
{
    let mut node = node(local.clone(), config.clone(), 1);
    node.restore(Instant::ZERO, [Member::alive(peer.clone())]);
    let (now, target, number) = next_ping(&mut node);
    assert_eq!(target, *peer);
    let ack = packet(target, local, Message::Ack { number });
    assert_eq!(receive(&mut node, now, &ack), Ok(()));
    (node, now)
}

/// Delivers an `Announce` from `peer` and returns the `Feed`. Replies are limited, so call it once
/// per probe period.
fn feed<I: Identity>(node: &mut Node<I>, now: Instant, peer: &I) -> Packet<I>
where
    PostcardCodec: Codec<I>,
{
    let nonce = if node.config().wire == Wire::Native {
        7
    } else {
        0
    };
    let announce = Message::Announce { nonce, proof: 0 };
    let announce = packet(peer.clone(), node.identity().clone(), announce);
    let mut responses = exchange(node, now, &announce);
    assert_eq!(responses.len(), 1);
    let (to, feed) = responses.remove(0);
    assert_eq!(to, *peer.addr());
    assert_eq!(feed.header.message, Message::Feed { echo: nonce });
    feed
}

/// A `Feed` lists active members other than its recipient.
/// Rule: JOIN-5
#[test]
fn feed_lists_active_members() {
    for config in both_wires() {
        let (mut node, now) = with_verified_peer(id(0), &id(9), &config);
        let active = [member(1, 0, Alive), member(2, 3, Suspect)];
        let inactive = [member(3, 0, Down), member(4, 0, Left)];
        node.merge(now, active.into_iter().chain(inactive));
        let mut listed = feed(&mut node, now, &id(9)).members;
        listed.sort_by_key(|member| member.id);
        assert_eq!(listed, active);
    }
}

/// With anti-entropy enabled, only a new member gets a full `Feed`. Known members get three
/// records.
/// Rule: JOIN-5
#[test]
fn known_member_gets_short_feed() {
    let now = Instant::ZERO;
    let mut node = node(id(0), Config::lan(), 1);
    node.restore(now, (1..=40).map(|n| member(n, 0, Alive)));
    let mut announce = |proof| {
        let announce = packet(id(99), id(0), Message::Announce { nonce: 5, proof });
        exchange(&mut node, now, &announce).remove(0).1
    };
    let Message::Challenge { cookie, .. } = announce(0).header.message else {
        panic!("expected Challenge");
    };
    let lengths = [announce(cookie), announce(cookie)].map(|feed| feed.members.len());
    assert_eq!(lengths, [40, 3]);
}

/// Feeds shrink to three records during a join burst, so that a seed does not send a full datagram
/// to every node.
/// Rule: JOIN-5
#[test]
fn join_burst_shortens_feeds() {
    let now = Instant::ZERO;
    let mut node = node(id(0), Config::lan(), 1);
    node.restore(now, (1..=40).map(|n| member(n, 0, Alive)));
    let mut feed_len = |n| {
        let mut announce = |proof| {
            let announce = packet(id(n), id(0), Message::Announce { nonce: 5, proof });
            exchange(&mut node, now, &announce).remove(0).1
        };
        let Message::Challenge { cookie, .. } = announce(0).header.message else {
            panic!("expected Challenge");
        };
        announce(cookie).members.len()
    };
    let lengths: Vec<_> = (100..200).map(&mut feed_len).collect();
    assert!(lengths[0] == 40 && lengths[99] == 3, "{lengths:?}");
}

/// Rule: JOIN-5
#[test]
fn feed_spends_no_transmissions() {
    for config in both_wires() {
        let (mut node, mut now) = with_verified_peer(id(0), &id(9), &config);
        node.restore(now, [member(1, 0, Alive)]);
        for _ in 0..20 {
            now = now + node.config().probe_period;
            assert_eq!(feed(&mut node, now, &id(9)).members, [member(1, 0, Alive)]);
        }
    }
}

/// Rule: JOIN-5
#[test]
fn feed_is_random_sample() {
    for config in both_wires() {
        let config = config
            .with(|settings| settings.datagram_bytes_max = 300)
            .expect("valid config");
        let (mut node, mut now) = with_verified_peer(id(0), &id(999), &config);
        node.restore(now, (1..=200).map(|n| member(n, 0, Alive)));
        let mut samples = BTreeSet::new();
        let mut seen = BTreeSet::new();
        for _ in 0..100 {
            now = now + config.probe_period;
            let sample: BTreeSet<_> = feed(&mut node, now, &id(999))
                .members
                .iter()
                .map(|member| member.id)
                .collect();
            assert!((15..30).contains(&sample.len()), "{}", sample.len());
            seen.extend(sample.iter().copied());
            samples.insert(sample);
        }
        assert!(samples.len() > 95, "{} distinct samples", samples.len());
        assert!(
            seen.len() > 195,
            "only {} of 200 members were listed",
            seen.len()
        );
    }
}

/// Rule: JOIN-5
#[test]
fn feed_fills_the_datagram() {
    for config in both_wires() {
        let (mut node, now) = with_verified_peer(addr(0), &addr(255), &config);
        node.restore(now, (1..=254).map(|n| Member::alive(addr(n))));
        let feed = feed(&mut node, now, &addr(255));
        assert!(feed.members.len() > 100);
        // The next member would need 9 bytes.
        assert!(config.datagram_bytes_max - feed.bytes(config.wire).len() < 9);
    }
}

/// A `Feed` never ends in a truncated record, whatever the datagram size.
/// Rule: JOIN-6
#[test]
fn feed_ends_with_whole_member() {
    let var_len_id = |n: u16, generation| VarLenId {
        addr: addr(n),
        generation,
        name: "x".repeat(usize::from(n) * 7 % 50),
    };
    for config in both_wires() {
        for datagram_bytes_max in 90..190 {
            let config = config
                .with(|settings| settings.datagram_bytes_max = datagram_bytes_max)
                .expect("valid config");
            let (mut node, now) = with_verified_peer(var_len_id(0, 0), &var_len_id(50, 0), &config);
            node.restore(now, (1..40).map(|n| Member::alive(var_len_id(n, 0))));
            let feed = feed(&mut node, now, &var_len_id(50, 0));
            assert!(feed.bytes(config.wire).len() <= datagram_bytes_max);
            for member in feed.members {
                assert_eq!(node.member(member.id.addr()), Some(&member));
            }
        }
    }
}

/// A joiner on `Wire::Foca2` gets at most three times the bytes of its `Announce`, because that
/// format has no tokens.
/// Rule: ADDR-7
#[test]
fn foca2_feed_amplification_limit() {
    let config = Config::simple().foca2();
    for incarnation in [0, 60_000] {
        let mut node = node(id(0), config.clone(), 1);
        node.restore(Instant::ZERO, (1..=200).map(|n| member(n, 0, Alive)));
        node.merge(Instant::ZERO, [member(0, incarnation, Suspect)]);
        sent(&mut node, Instant::ZERO);
        for n in [7, 999] {
            let announce = packet(id(n), id(0), Message::Announce { nonce: 0, proof: 0 });
            let received_bytes = announce.bytes(Wire::Foca2).len();
            let responses = exchange(&mut node, Instant::ZERO, &announce);
            assert!(matches!(
                responses[0].1.header.message,
                Message::Feed { .. }
            ));
            let sent_bytes: usize = responses
                .iter()
                .map(|(_, packet)| packet.bytes(Wire::Foca2).len())
                .sum();
            assert!(
                sent_bytes <= 3 * received_bytes,
                "sent {sent_bytes} bytes for {received_bytes}"
            );
        }
    }
}

/// On `Wire::Foca2`, the probe number of a `Ping` serves as the token: the matching `Ack` earns a
/// full `Feed`.
/// Rule: ADDR-12
#[test]
fn foca2_ack_verifies_address() {
    let now = Instant::ZERO;
    for (wrong, gets_feed) in [(0, true), (1, false), (0x55, false)] {
        let mut node = node(id(0), Config::simple().foca2(), 1);
        node.restore(now, (1..=20).map(|n| member(n, 0, Alive)));
        let announce = packet(id(99), id(0), Message::Announce { nonce: 0, proof: 0 });
        let responses = exchange(&mut node, now, &announce);
        let Message::Ping { number } = responses[1].1.header.message else {
            panic!("{responses:?}");
        };
        assert!(responses[0].1.members.len() < 20);
        let number = number ^ wrong;
        let ack = packet(id(99), id(0), Message::Ack { number });
        let responses = exchange(&mut node, now, &ack);
        let feeds = responses.iter().map(|(_, packet)| packet.members.len());
        let expected: &[usize] = if gets_feed { &[20] } else { &[] };
        assert_eq!(feeds.collect::<Vec<_>>(), expected);
        let again = exchange(&mut node, now, &ack);
        assert_eq!(again, [], "duplicate should have no effect");
    }
}

/// During a migration, a `Wire::Foca2` announce gets only a `Ping`, and the `Feed` follows the
/// `Ack`.
/// Rule: ADDR-12
#[test]
fn foca2_joiner_is_pinged_first() {
    let now = Instant::ZERO;
    let config = Config::simple().with(|settings| settings.accept = Accept::Both);
    let mut node = node(id(0), config.expect("valid config"), 1);
    node.restore(now, (1..=20).map(|n| member(n, 0, Alive)));
    let announce =
        packet(id(99), id(0), Message::Announce { nonce: 0, proof: 0 }).bytes(Wire::Foca2);
    assert_eq!(node.handle_datagram(now, &announce), Ok(()));
    let responses = sent(&mut node, now);
    let [(to, ping)] = &responses[..] else {
        panic!("{responses:?}");
    };
    let Message::Ping { number } = ping.header.message else {
        panic!("{ping:?}");
    };
    assert_eq!((to, ping.members.len()), (&addr(99), 0));
    assert!(ping.bytes(Wire::Native).len() <= 3 * announce.len());
    let ack = packet(id(99), id(0), Message::Ack { number });
    assert_eq!(node.handle_datagram(now, &ack.bytes(Wire::Foca2)), Ok(()));
    let feed = &sent(&mut node, now)[0].1;
    assert_eq!(feed.header.message, Message::Feed { echo: 0 });
    assert_eq!(feed.members.len(), 20);
}
